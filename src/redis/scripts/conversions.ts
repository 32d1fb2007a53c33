/** Replies of commands for Lua, and values of Lua as replies, by the rules of Redis. */
import { latin1Of } from '../../util/latin1.ts'
import { Failure, Scalar, aggregateReply, Status } from '../resp/reply.ts'
import type { Protocol, Reply } from '../resp/reply.ts'
import {
  encodeDouble,
  encodeInteger,
  encodeAggregateForLua,
  encodeText,
  encodeVerbatim,
  NULL,
  TAGS,
} from './abi.ts'
import type { Tokens } from './abi.ts'

/** Encodes the reply to `redis.call`. `protocol` is that of the script (`redis.setresp`), not of its client. */
export function encodeReplyForLua(reply: Reply, protocol: Protocol): string {
  if (reply === null) return NULL
  if (typeof reply === 'string') return encodeText(TAGS.string, reply)
  if (typeof reply !== 'object') return encodeInteger(reply)
  if (reply instanceof Uint8Array) return encodeText(TAGS.string, latin1Of(reply))
  if (reply instanceof Status) return encodeText(TAGS.status, reply.text)
  if (reply instanceof Failure) return encodeText(TAGS.error, reply.message)
  if (reply instanceof Scalar) {
    if (protocol === 2 || reply.sign !== ',') return encodeText(TAGS.string, reply.text)
    return encodeDouble(Number(reply.text.replace('inf', 'Infinity')))
  }
  if ('replied' in reply) return encodeReplyForLua(reply.replied[0] ?? null, protocol)
  const encoded = (items: readonly Reply[]): string[] =>
    items.map((one) => encodeReplyForLua(one, protocol))
  if (!('shape' in reply)) return encodeAggregateForLua(TAGS.array, encoded(reply))
  const { shape, items } = reply
  if (shape === 'none') return NULL
  if (shape === 'text') {
    return protocol === 2
      ? encodeReplyForLua(items[0]!, protocol)
      : encodeVerbatim(items[0] as string)
  }
  if (protocol === 2 || shape === 'push') return encodeReplyForLua(items, protocol)
  if (shape !== 'pairs') return encodeAggregateForLua(TAGS[shape], encoded(items))
  const pair = (_: unknown, at: number): Reply => items.slice(2 * at, 2 * at + 2)
  return encodeReplyForLua(Array.from({ length: items.length / 2 }, pair), protocol)
}

export function decodeLuaReply(tokens: Tokens): Reply {
  let at = 0
  const next = (): Reply => {
    const sign = tokens[at++]
    const content = tokens[at++]!
    if (sign === '$' || sign === ':') return content
    if (sign === '_') return null
    if (sign === '=') return new Scalar(sign, String(content))
    if (sign === '*' || sign === '%' || sign === '~') {
      const items = Array.from({ length: Number(content) }, next)
      return sign === '*' ? items : aggregateReply(sign === '%' ? 'map' : 'set', items)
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
  return new Failure(
    `${text} script: ${sha}, on @user_script:${line ?? lineOfReturnedRedisCall(source)}.`,
  )
}

/** Lua forgets the line of `return redis.call(…)`. It is known if the script has only one. */
function lineOfReturnedRedisCall(source: string): number | '?' {
  const lines = source.split('\n')
  const isTailCall = (line: string): boolean => /\breturn\s+redis\./.test(line)
  const first = lines.findIndex(isTailCall)
  return first !== -1 && first === lines.findLastIndex(isTailCall) ? first + 1 : '?'
}
