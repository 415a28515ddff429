// Type declarations for pgpass, which ships none.
declare module 'pgpass' {
  /** Looks up the password for a connection (host, port, database, user) in the user's password file. */
  export default function readPasswordFile(
    connection: object,
    found: (password: string | undefined) => void,
  ): void;
}
