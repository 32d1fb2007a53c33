/** Float counters, in a string or in a field of a hash. */
import { incrementFloat, parseDecimal, RefusedWrite } from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { stringAt } from '../db/values.ts'
import { Failure } from '../resp/reply.ts'
import { NOT_A_FLOAT } from './arguments.ts'
import { defineWriteCommand } from './command.ts'
import type { Commands } from './command.ts'

const INFINITE = /^[+-]?inf(?:inity)?$/i
const NOT_FINITE = 'ERR increment would produce NaN or Infinity'

function incrementFloatOrFail(
  txn: WriteTransaction,
  key: string,
  by: string,
  field?: string,
): string {
  try {
    return incrementFloat(txn, key, by, field)
  } catch (error) {
    const code = error instanceof RefusedWrite ? error.refusal.code : undefined
    if (code === 'OUT_OF_RANGE') throw new Failure(NOT_FINITE)
    if (code !== 'NOT_A_NUMBER') throw error
    throw new Failure(field === undefined ? NOT_A_FLOAT : 'ERR hash value is not a float')
  }
}

export const FLOATS: Commands = {
  incrbyfloat: defineWriteCommand(3, (args, notify) => {
    const [key, by] = [args.nonEmptyKey(1), args.text(2)]
    return (txn) => {
      if (INFINITE.test(by)) {
        // Only for WRONGTYPE, which Redis reports first.
        stringAt(txn, key)
        throw new Failure(NOT_FINITE)
      }
      const sum = incrementFloatOrFail(txn, key, by)
      notify('incrbyfloat', key)
      return sum
    }
  }),
  hincrbyfloat: defineWriteCommand(4, (args, notify) => {
    const [key, field, by] = [args.nonEmptyKey(1), args.text(2), args.text(3)]
    if (INFINITE.test(by)) throw new Failure('ERR value is NaN or Infinity')
    if (parseDecimal(by) === undefined) throw new Failure(NOT_A_FLOAT)
    return (txn) => {
      const sum = incrementFloatOrFail(txn, key, by, field)
      notify('hincrbyfloat', key)
      return sum
    }
  }),
}
