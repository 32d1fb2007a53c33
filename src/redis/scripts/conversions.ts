/** Replies of commands for Lua, and values of Lua as replies, by the rules of Redis. */
import { latin1Of } from '../../latin1.ts'
import { Failure, Scalar, aggregate, Status } from '../resp/reply.ts'
import type { Protocol, Reply } from '../resp/reply.ts'
import type { CallReply, Tokens } from './channel.ts'

/** `protocol` is that of the script (`redis.setresp`), not of its client. */
export function forLua(reply: Reply, protocol: Protocol): CallReply {
  if (reply === null || typeof reply !== 'object') return reply
  if (reply instanceof Uint8Array) return latin1Of(reply)
  if (reply instanceof Status) return { ok: reply.text }
  if (reply instanceof Failure) return { err: reply.message }
  if (reply instanceof Scalar) {
    const isDouble = protocol === 3 && reply.sign === ','
    return isDouble ? { double: Number(reply.text.replace('inf', 'Infinity')) } : reply.text
  }
  if ('replied' in reply) return forLua(reply.replied[0] ?? null, protocol)
  if (!('shape' in reply)) return reply.map((item) => forLua(item, protocol))
  const { shape } = reply
  const items = reply.items.map((item) => forLua(item, protocol))
  if (shape === 'none') return null
  if (shape === 'text') return protocol === 2 ? items[0]! : { text: items[0] as string }
  if (protocol === 2 || shape === 'push') return items
  if (shape !== 'pairs') return shape === 'map' ? { map: items } : { set: items }
  return Array.from({ length: items.length / 2 }, (_, at) => items.slice(2 * at, 2 * at + 2))
}

export function replyOf(tokens: Tokens): Reply {
  let at = 0
  const next = (): Reply => {
    const sign = tokens[at++]
    const content = tokens[at++]!
    if (sign === '$' || sign === ':') return content
    if (sign === '_') return null
    if (sign === '=') return new Scalar(sign, String(content))
    if (sign === '*' || sign === '%' || sign === '~') {
      const items = Array.from({ length: Number(content) }, next)
      return sign === '*' ? items : aggregate(sign === '%' ? 'map' : 'set', items)
    }
    const line = String(content)
      .split('\0', 1)[0]!
      .replaceAll(/[\r\n]/g, ' ')
    if (sign === '+') return new Status(line)
    if (sign === '-') return new Failure(line)
    return new Scalar(sign as Scalar['sign'], line)
  }
  return next()
}

/** The error of a script that has failed, with its line. */
export function failureOfScript(
  [, text, line]: Tokens,
  { sha, source }: { sha: string; source: string },
): Failure {
  return new Failure(`${text} script: ${sha}, on @user_script:${line ?? tailCallIn(source)}.`)
}

/** Lua forgets the line of `return redis.call(…)`. It is known if the script has only one. */
function tailCallIn(source: string): number | '?' {
  const lines = source.split('\n')
  const isTailCall = (line: string): boolean => /\breturn\s+redis\./.test(line)
  const first = lines.findIndex(isTailCall)
  return first !== -1 && first === lines.findLastIndex(isTailCall) ? first + 1 : '?'
}
