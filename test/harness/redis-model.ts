/** What a client sees of one key, and what Redis does to it. Nothing here knows of replicas. */

export type Words = readonly string[]
/** A reply: integers, statuses and bulk strings are all text. An array has spaces between its items, and an error is `-`. */
export type Answer = string | null

/** As TYPE names them. Of several in one key, the first is shown. */
export const TYPES = ['string', 'hash', 'set', 'zset', 'list'] as const
export type Type = (typeof TYPES)[number]

export interface View {
  /** Absent if the key does not exist. */
  type?: Type
  /**
   * A string or counter has the subkey `''`, a hash its fields, a sorted set its members. The members of a set and the elements of
   * a list, which are all different, have the value `''`. Sorted sets and lists are in their order.
   */
  subkeys: ReadonlyMap<string, string>
  /** Wall clock; `Infinity` without a TTL, and for a key that does not exist. */
  deadline: number
  /** It is a string with a fixed TTL. */
  isFixed?: boolean
  /** Whether one of its concurrent values expires although the key does not. */
  hasHiddenTtl?: boolean
}

/** What a command does to its key. */
export type Effect =
  | { does: 'nothing' }
  /** SET without KEEPTTL. */
  | { does: 'replace'; value: string; deadline: number }
  /** HSET, SADD, ZADD, SET with KEEPTTL. */
  | { does: 'put'; subkey: string; value: string; keeps?: Keeps }
  | { does: 'add'; subkey: string; value: string }
  | { does: 'push'; subkeys: Words; isLeft: boolean }
  /** Without subkeys: the whole key. */
  | { does: 'remove'; subkeys?: Words }
  | { does: 'expire'; deadline: number }

export type Keeps = 'GT' | 'LT' | undefined

export const NO_KEY: View = { subkeys: new Map(), deadline: Infinity }
export const REFUSED = '-'
/** `expiry.fixedPrefixes`: a SET with a TTL gives such a key a fixed one. */
export const FIXED_PREFIX = 'sensor'
const NOTHING: Effect = { does: 'nothing' }

/** Undefined for a command that takes every type. */
export function typeFor([name = '']: Words): Type | undefined {
  if (/^(?:INCR|GET)/.test(name)) return 'string'
  if (/^S(?:ADD|REM)$/.test(name)) return 'set'
  return ({ H: 'hash', Z: 'zset', L: 'list', R: 'list' } as const)[name.charAt(0)]
}

/** No number here has more than two decimal places. */
export function hundredths(text: string): bigint {
  const [whole = '', fraction = ''] = text.split('.')
  return BigInt(whole + fraction.padEnd(2, '0'))
}

function sumOf(view: View, subkey: string, by: string): string {
  const digits = String(hundredths(view.subkeys.get(subkey) ?? '0') + hundredths(by))
  return `${digits.slice(0, -2)}.${digits.slice(-2)}`.replace(/\.?0*$/, '')
}

/** What Redis does, unless that would change a fixed TTL, or keep it for another value. */
export function modelDoes(words: Words, view: View, wall: number): [Effect, Answer] {
  const [effect, answer] = redisDoes(words, view, wall)
  const isRefused = view.isFixed === true && ['expire', 'put', 'add'].includes(effect.does)
  return isRefused ? [NOTHING, REFUSED] : [effect, answer]
}

function redisDoes(words: Words, view: View, wall: number): [Effect, Answer] {
  const [name = '', , first = '', second = ''] = words
  const type = typeFor(words)
  const exists = view.subkeys.size > 0
  if (exists && type !== undefined && type !== view.type) return [NOTHING, REFUSED]
  if (type === 'zset') return sortedSetDoes(words, view)
  if (type === 'list') return listDoes(words, [...view.subkeys.keys()])
  const string = view.subkeys.get('') ?? null
  const has = view.subkeys.has(first)
  const adding = (subkey: string, value: string): [Effect, Answer] =>
    !name.endsWith('FLOAT') && view.subkeys.get(subkey)?.includes('.') === true
      ? [NOTHING, REFUSED]
      : [{ does: 'add', subkey, value }, sumOf(view, subkey, value)]
  const expiring = (ms: string): Effect =>
    Number(ms) > 0 ? { does: 'expire', deadline: wall + Number(ms) } : { does: 'remove' }
  switch (name) {
    case 'SET': {
      if (words.includes(exists ? 'NX' : 'XX')) return [NOTHING, null]
      if (words.includes('KEEPTTL')) return [{ does: 'put', subkey: '', value: first }, 'OK']
      const px = words.indexOf('PX')
      const deadline = px < 0 ? Infinity : wall + Number(words[px + 1])
      return [{ does: 'replace', value: first, deadline }, 'OK']
    }
    case 'DEL':
      return [{ does: 'remove' }, flag(exists)]
    case 'GETDEL':
      return [{ does: 'remove' }, string]
    case 'GETEX':
      return [exists ? expiring(second) : NOTHING, string]
    case 'PEXPIRE': {
      const isMet = isConditionMet(second, view.deadline, wall + Number(first))
      // As DEL does, a deadline in the past also removes what has expired.
      const applies = isMet && (exists || Number(first) <= 0)
      return [applies ? expiring(first) : NOTHING, flag(isMet && exists)]
    }
    case 'PERSIST':
      return view.deadline === Infinity && view.hasHiddenTtl !== true
        ? [NOTHING, '0']
        : [{ does: 'expire', deadline: Infinity }, flag(view.deadline !== Infinity)]
    case 'INCRBY':
    case 'INCRBYFLOAT':
      return adding('', first)
    case 'HINCRBY':
    case 'HINCRBYFLOAT':
      return adding(first, second)
    case 'HSET':
    case 'SADD':
      return [{ does: 'put', subkey: first, value: second }, flag(!has)]
    case 'HDEL':
    case 'SREM':
      return [{ does: 'remove', subkeys: [first] }, flag(has)]
    default:
      throw new TypeError(`the model has no command ${name}`)
  }
}

function sortedSetDoes(words: Words, view: View): [Effect, Answer] {
  const [name = '', , first = '', second = ''] = words
  const members = [...view.subkeys.keys()]
  switch (name) {
    case 'ZADD': {
      const [value = '', subkey = ''] = words.slice(-2)
      const keeps = first === 'GT' || first === 'LT' ? first : undefined
      const old = view.subkeys.get(subkey)
      const stays = old !== undefined && !isConditionMet(keeps ?? '', Number(old), Number(value))
      return [stays ? NOTHING : { does: 'put', subkey, value, keeps }, flag(old === undefined)]
    }
    case 'ZINCRBY':
      return [{ does: 'add', subkey: second, value: first }, sumOf(view, second, first)]
    case 'ZREM':
      return [{ does: 'remove', subkeys: [first] }, flag(view.subkeys.has(first))]
    case 'ZPOPMIN':
    case 'ZPOPMAX': {
      const subkeys = name === 'ZPOPMIN' ? members.slice(0, 1) : members.slice(-1)
      return [
        { does: 'remove', subkeys },
        subkeys.map((one) => `${one} ${view.subkeys.get(one)}`).join(),
      ]
    }
    case 'ZREMRANGEBYRANK':
      return removing(between(members, first, second))
    case 'ZREMRANGEBYSCORE': {
      const isIn = (score: number): boolean => Number(first) <= score && score <= Number(second)
      return removing(members.filter((one) => isIn(Number(view.subkeys.get(one)))))
    }
    default:
      throw new TypeError(`the model has no command ${name}`)
  }
}

function listDoes([name = '', , ...rest]: Words, elements: Words): [Effect, Answer] {
  const [first = '', second = ''] = rest
  switch (name) {
    case 'LPUSH':
    case 'RPUSH':
      return [
        { does: 'push', subkeys: rest, isLeft: name === 'LPUSH' },
        String(elements.length + rest.length),
      ]
    case 'LPOP':
    case 'RPOP': {
      const subkeys = name === 'LPOP' ? elements.slice(0, 1) : elements.slice(-1)
      return [{ does: 'remove', subkeys }, subkeys[0] ?? null]
    }
    case 'LTRIM': {
      const kept = between(elements, first, second)
      return [{ does: 'remove', subkeys: elements.filter((one) => !kept.includes(one)) }, 'OK']
    }
    case 'LREM':
      return removing(elements.filter((one) => one === second))
    default:
      throw new TypeError(`the model has no command ${name}`)
  }
}

function removing(subkeys: Words): [Effect, Answer] {
  return [{ does: 'remove', subkeys }, String(subkeys.length)]
}

/** Both ranks are included, and negative ones count from the end. */
function between(all: Words, start: string, stop: string): Words {
  const rank = (text: string): number => Number(text) + (text.startsWith('-') ? all.length : 0)
  return all.filter((_, at) => rank(start) <= at && at <= rank(stop))
}

function isConditionMet(condition: string, before: number, after: number): boolean {
  if (condition === 'NX') return before === Infinity
  if (condition === 'XX') return before !== Infinity
  if (condition === 'GT') return after > before
  return condition !== 'LT' || after < before
}

function flag(is: boolean): string {
  return is ? '1' : '0'
}

/** `type`: that of the command. */
export function viewAfter(view: View, effect: Effect, type: Type): View {
  const subkeys = new Map(view.subkeys)
  switch (effect.does) {
    case 'nothing':
      return view
    case 'replace':
      return { type, subkeys: new Map([['', effect.value]]), deadline: effect.deadline }
    case 'expire':
      return { ...view, deadline: effect.deadline }
    case 'push': {
      const added = effect.subkeys.map((one) => [one, ''] as const)
      const all = effect.isLeft ? [...added.toReversed(), ...subkeys] : [...subkeys, ...added]
      return { ...view, type, subkeys: new Map(all) }
    }
    case 'put':
      subkeys.set(effect.subkey, effect.value)
      break
    case 'add':
      subkeys.set(effect.subkey, sumOf(view, effect.subkey, effect.value))
      break
    case 'remove':
      if (effect.subkeys === undefined) return NO_KEY
      for (const subkey of effect.subkeys) subkeys.delete(subkey)
  }
  if (subkeys.size === 0) return NO_KEY
  if (type !== 'zset') return { ...view, type, subkeys }
  const sorted = [...subkeys].sort(([a, x], [b, y]) => Number(x) - Number(y) || (a < b ? -1 : 1))
  return { ...view, type, subkeys: new Map(sorted) }
}

/** `5`, `a=1 b=2`, `x y` or `nil`. */
export function elementsText({ type, subkeys }: View): string {
  const parts = Array.from(subkeys, (pair) => pair.filter((part) => part !== '').join('='))
  return (type === 'zset' || type === 'list' ? parts : parts.sort()).join(' ') || 'nil'
}
