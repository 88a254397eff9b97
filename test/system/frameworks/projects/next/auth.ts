/** Stands in for the application's session lookup. */
export async function findUser(session: string | undefined): Promise<string | undefined> {
  return session?.match(/^session-of-(\w+)$/)?.[1];
}
