/** STAND-IN for your user table. */
export const USERS = ['ada@acme', 'ben@acme', 'cyd@acme', 'gus@globex', 'ivy@globex'];
export const ADMINS = ['ada@acme', 'gus@globex'];

export const nameOf = (user: string): string => user.charAt(0).toUpperCase() + user.slice(1).split('@')[0];
