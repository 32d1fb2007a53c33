/** Where the login of `pg` differs from that of libpq. */
import type { Duplex } from 'node:stream'
import scramCrypto from 'pg/lib/crypto/utils.js'

/** libpq has no limit, and `pg` one of 100,000. This many take seconds, and cannot be cancelled. */
export const SCRAM_ITERATIONS_MAX = 10_000_000

/** No password has a NUL. */
const UNPREPARED = '\0unprepared:'
const UNKNOWN_METHOD = /^Unknown authenticationOk message type/

const { deriveKey } = scramCrypto
scramCrypto.deriveKey = (password, ...rest) =>
  deriveKey(
    password.startsWith(UNPREPARED)
      ? Buffer.from(password.slice(UNPREPARED.length), 'hex').toString()
      : password,
    ...rest,
  )

/**
 * `pg` normalises each password for SCRAM. PostgreSQL does not if it has a character that SASLprep prohibits, such as an
 * emoji. The result stands for the password as it is.
 */
export function hideFromSaslprep(password: string): string {
  return UNPREPARED + Buffer.from(password).toString('hex')
}

export function isChangedBySaslprep(password: string): boolean {
  return (
    password !== password.normalize('NFKC') ||
    /\p{Default_Ignorable_Code_Point}|[\u1680\u1806]/u.test(password)
  )
}

/** The parser of `pg` throws from the stream's listener if the server asks for Kerberos, which would end the process. */
export function catchParserErrors(stream: Duplex): void {
  const emit = stream.emit.bind(stream)
  stream.emit = (event: string, ...args: unknown[]): boolean => {
    try {
      return emit(event, ...args)
    } catch (error) {
      if (event !== 'data') throw error
      const isKerberos = UNKNOWN_METHOD.test((error as Error).message)
      const cause = 'the server asks for Kerberos (GSSAPI or SSPI), which hearsay does not support'
      stream.destroy(isKerberos ? new Error(cause) : (error as Error))
      return true
    }
  }
}
