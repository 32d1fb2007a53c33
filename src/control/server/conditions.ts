/**
 * Conditions on the fields of hashes: `FIELD=VALUE` compares bytes, and `<`, `<=`, `>` and `>=` compare decimal numbers exactly.
 * The name of the field ends at the first operator, so a value needs no escapes.
 */
import { Big } from 'big.js'
import type { EntryView, Kinds } from '../../api/daemon.ts'
import { decimalIn } from '../../core/data-types/index.ts'
import { fromBinary, toBinary } from '../../core/dots/bytes.ts'
import { badRequest } from '../format/json.ts'

const CONDITION = /^([^=<>]+)(=|[<>]=?)(.*)$/s

/** The results of a comparison that each operator accepts. */
const SIGNS: Record<string, number[]> = { '<': [-1], '<=': [-1, 0], '>': [1], '>=': [0, 1] }

interface Condition {
  field: Uint8Array
  accepts: (value: Uint8Array) => boolean
}

/** Whether a key is a hash that meets all conditions. Of concurrent values of a field, the winner counts. Throws BAD_REQUEST. */
export function filterOf(kinds: Kinds, texts: Uint8Array[]): (entry: EntryView) => boolean {
  const conditions = texts.map(parseCondition)
  return ({ key, siblings }) =>
    siblings[0]?.kind === 'hash' &&
    conditions.every(({ field, accepts }) => {
      const value = kinds.field(key, field)?.siblings[0]?.value
      return value !== undefined && accepts(value)
    })
}

function parseCondition(text: Uint8Array): Condition {
  const refused = (expected: string): Error =>
    badRequest(`where: expected ${expected}, found ${Buffer.from(text).toString() || 'nothing'}`)
  const [, name, operator = '', rest = ''] = CONDITION.exec(toBinary(text)) ?? []
  // "a!=b" must not be taken for a condition on the field "a!".
  if (name === undefined || name.endsWith('!')) {
    throw refused('FIELD=VALUE, or a field, one of < <= > >=, and a number')
  }
  const [field, operand] = [fromBinary(name), fromBinary(rest)]
  if (operator === '=') return { field, accepts: (value) => Buffer.compare(value, operand) === 0 }
  const bound = decimalIn(operand)
  if (bound === undefined) throw refused(`a number after ${operator}`)
  const accepts = (value: Uint8Array): boolean => {
    const number = decimalIn(value)
    return number !== undefined && SIGNS[operator]!.includes(new Big(number).cmp(bound))
  }
  return { field, accepts }
}
