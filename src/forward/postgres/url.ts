/**
 * A connection URL in the grammar of libpq. That of the web differs: it has no list of hosts, ends at `#`, and reads `+` as
 * a space. No message quotes a value, which could be a part of a password.
 */
import { HearsayError } from '../../errors.ts'

export const POSTGRES_SCHEME = /^postgres(?:ql)?:\/\//i

/** The credentials end at the last `@` before the host. libpq takes the first, and then finds no such host. */
const PARTS = /^(?:([^/@]*(?:@[^/?@]*)*)@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s
const HOST_AND_PORT = /^(?:\[([^\]]+)\]|([^:[]*))(?::(.*))?$/s

/** The parameters in their order: a later one replaces an earlier one. Throws BAD_ARGUMENT. */
export function parsePostgresUrl(url: string): [name: string, value: string][] {
  const rest = url.replace(POSTGRES_SCHEME, '')
  const [, credentials = '', authority = '', dbname = '', query = ''] = PARTS.exec(rest)!
  // A raw slash in a password makes its start pass for the host, and a raw `@` in the query its end.
  if ((dbname.includes('@') && /^[^/@]*:/.test(rest)) || /\?\w+=/.test(credentials))
    throw malformed('an "@" is ambiguous')
  const [user = '', ...password] = credentials.split(':')
  const servers = authority.split(',').map((server) => {
    const match = HOST_AND_PORT.exec(server)
    if (match === null) throw malformed('an IPv6 address must look like [::1]')
    return { host: match[1] ?? match[2]!, port: match[3] ?? '' }
  })
  const parts = Object.entries({
    user,
    password: password.join(':'),
    host: servers.map(({ host }) => host).join(),
    port: servers.map(({ port }) => port).join(),
    dbname,
  })
  const pairs = query === '' ? [] : query.replace(/&$/, '').split('&')
  return [
    ...parts.flatMap(([name, text]): [string, string][] => (text ? [[name, decode(text)]] : [])),
    ...pairs.map(parsePair),
  ]
}

function parsePair(pair: string): [string, string] {
  const [name, value, ...more] = pair.split('=').map(decode)
  if (value === undefined) throw malformed('a parameter has no "="')
  // libpq refuses a second "=", but people write `options=-c search_path=plant`.
  const whole = [value, ...more].join('=')
  if (name === 'ssl' && whole === 'true') return ['sslmode', 'require']
  if (name === 'requiressl') return ['sslmode', whole.startsWith('1') ? 'require' : 'prefer']
  return [name!, whole]
}

function decode(text: string): string {
  if (text.includes('%00')) throw malformed('it has a NUL')
  try {
    return decodeURIComponent(text)
  } catch {
    throw malformed('a "%" is not followed by the hex digits of UTF-8')
  }
}

function malformed(reason: string): HearsayError {
  const message = `the target must look like postgres://USER@HOST/DATABASE, with special characters percent-encoded: ${reason}`
  return new HearsayError('BAD_ARGUMENT', message)
}
