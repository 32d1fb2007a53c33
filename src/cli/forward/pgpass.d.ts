/** The package has no types. */
declare module 'pgpass' {
  /** Calls back with the first matching password of `PGPASSFILE` or `~/.pgpass`. */
  export default function pgpass(
    connection: Record<'host' | 'database' | 'user', string | undefined> & { port: number },
    found: (password: string | undefined) => void,
  ): void
}
