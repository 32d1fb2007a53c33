/** An error names its cause: what was thrown, or a code that `hearsay help` or an alert knows. */
type Cause = Record<string, unknown> & ({ err: unknown } | { code: string })

/** The part of a pino logger that most files use. */
export interface Log {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: Cause, message: string): void
}
