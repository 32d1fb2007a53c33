/** What a client sees of one key, and what Redis does to it. Nothing here knows of replicas. */

export type Words = readonly string[]
/** A reply: integers, statuses and bulk strings are all text. */
export type Answer = string | null

export interface View {
  /** A string or counter has the cell `''`, a hash its fields, and a set its members with the value `''`. */
  cells: ReadonlyMap<string, string>
  /** Wall clock; `Infinity` without a TTL, and for a key that does not exist. */
  deadline: number
}

/** What a command does to its key. */
export type Effect =
  | { does: 'nothing' }
  /** SET without KEEPTTL. */
  | { does: 'replace'; value: string; deadline: number }
  /** HSET, SADD, SET with KEEPTTL. */
  | { does: 'put'; cell: string; value: string }
  | { does: 'add'; cell: string; value: string }
  /** Without a cell: the whole key. */
  | { does: 'remove'; cell?: string }
  | { does: 'expire'; deadline: number }

export const NO_KEY: View = { cells: new Map(), deadline: Infinity }
const NOTHING: Effect = { does: 'nothing' }

export function redisDoes(words: Words, view: View, wall: number): [Effect, Answer] {
  const [name, , first = '', second = ''] = words
  const exists = view.cells.size > 0
  const string = view.cells.get('') ?? null
  const has = view.cells.has(first)
  const sum = (cell: string, by: string): string =>
    String(BigInt(view.cells.get(cell) ?? 0) + BigInt(by))
  const expiring = (ms: string): Effect =>
    Number(ms) > 0 ? { does: 'expire', deadline: wall + Number(ms) } : { does: 'remove' }
  switch (name) {
    case 'SET': {
      if (words.includes(exists ? 'NX' : 'XX')) return [NOTHING, null]
      if (words.includes('KEEPTTL')) return [{ does: 'put', cell: '', value: first }, 'OK']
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
      return view.deadline === Infinity
        ? [NOTHING, '0']
        : [{ does: 'expire', deadline: Infinity }, '1']
    case 'INCRBY':
      return [{ does: 'add', cell: '', value: first }, sum('', first)]
    case 'HINCRBY':
      return [{ does: 'add', cell: first, value: second }, sum(first, second)]
    case 'HSET':
    case 'SADD':
      return [{ does: 'put', cell: first, value: second }, flag(!has)]
    case 'HDEL':
    case 'SREM':
      return [{ does: 'remove', cell: first }, flag(has)]
    case undefined:
    default:
      throw new TypeError(`the model has no command ${name}`)
  }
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

export function viewAfter(view: View, effect: Effect): View {
  const cells = new Map(view.cells)
  switch (effect.does) {
    case 'nothing':
      return view
    case 'replace':
      return { cells: new Map([['', effect.value]]), deadline: effect.deadline }
    case 'expire':
      return { cells, deadline: effect.deadline }
    case 'put':
      return { ...view, cells: cells.set(effect.cell, effect.value) }
    case 'add': {
      const sum = BigInt(cells.get(effect.cell) ?? 0) + BigInt(effect.value)
      return { ...view, cells: cells.set(effect.cell, String(sum)) }
    }
    case 'remove':
      if (effect.cell === undefined) return NO_KEY
      cells.delete(effect.cell)
  }
  return cells.size === 0 ? NO_KEY : { ...view, cells }
}

/** `5`, `a=1 b=2`, `x y` or `nil`. */
export function cellsText({ cells }: View): string {
  const parts = Array.from(cells, (pair) => pair.filter((part) => part !== '').join('='))
  return parts.sort().join(' ') || 'nil'
}
