/** Files of bearer tokens: one token on each line. Blank lines and comments are skipped. No message quotes the content of a file. */
import { readTextFile } from '../util/decode-text.ts'

/** So many random characters cannot be guessed, at any rate of requests. */
const TOKEN_LENGTH_MIN = 32
const TOKEN_LENGTH_MAX = 512
const TOKENS_MAX = 1000

/** The characters of a bearer token (RFC 6750, section 2.1). */
const TOKEN = /^[\w.~+/-]+=*$/
/** A token that was given in place of a path. */
const TOKEN_IN_PATH = /[\w+/]{31,}=+|[\w+-]{32,}/g

/** Throws an `Error` whose message is the reason. */
export function readTokens(file: string): string[] {
  const lines = readTextFile(file).split('\n')
  const tokens = lines.flatMap((line, index) => {
    const token = line.trim()
    if (token === '' || token.startsWith('#')) return []
    const fits = token.length >= TOKEN_LENGTH_MIN && token.length <= TOKEN_LENGTH_MAX
    if (fits && TOKEN.test(token)) return [token]
    throw new Error(
      `line ${index + 1} is not a token: expected ${TOKEN_LENGTH_MIN} to ${TOKEN_LENGTH_MAX} letters, digits or -._~+/, as "openssl rand -hex 32" prints`,
    )
  })
  if (tokens.length > TOKENS_MAX) throw new Error(`it has more than ${TOKENS_MAX} tokens`)
  return tokens
}

/** Names a token file with the reason why it cannot be used. The path of a missing file may be a token, so that is masked. */
export function describeTokenFileError(file: string, error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENAMETOOLONG'
    ? `${file.replaceAll(TOKEN_IN_PATH, '…')}: there is no such file`
    : `${file}: ${message}`
}
