/** The command that recovers a quorum, for messages from which an operator copies it into a shell. */
export function recoverCommand(name: string): string {
  return `isogossip recover ${/^[\w./:-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`}`;
}
