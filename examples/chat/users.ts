/** STAND-IN for your user table. */
export const USERS = ['ada@acme', 'ben@acme', 'cyd@acme', 'gus@globex', 'ivy@globex'];
export const ADMINS = ['ada@acme', 'gus@globex'];
