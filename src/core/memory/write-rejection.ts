/** Why a local write is refused. */

/** The error for a rejected write. `code` is a stable error code from `errors.ts`. */
export interface WriteRejection {
  code:
    | 'EMPTY_KEY'
    | 'KEY_TOO_LARGE'
    | 'VALUE_TOO_LARGE'
    | 'TOO_MANY_SIBLINGS'
    | 'BAD_TOKEN'
    | 'MEMORY_FULL'
    | 'STORE_FAILED'
    | 'WRONG_KIND'
    | 'NOT_AN_INTEGER'
    | 'NOT_A_NUMBER'
    | 'FIXED_TTL'
    | 'CLOCK_NOT_SET'
    | 'OUT_OF_RANGE'
    | 'WRITE_TOO_LARGE'
    | 'RESERVED_KEY'
    | 'BAD_ARGUMENT'
    | 'READ_ONLY'
  message: string
}

export const READ_ONLY: WriteRejection = {
  code: 'READ_ONLY',
  message: 'this leaf may only read this map: write at a member',
}

export interface WriteLimits {
  valueBytes: number
  siblings: number
  /**
   * The maximum number of mutations that a command makes in one commit. A larger command is split
   * over several commits. Defaults to `ATOMIC_MUTATIONS_MAX` (10,000).
   */
  wholeMutations?: number
}

export function checkValueLimit(
  bytes: number,
  { valueBytes }: WriteLimits,
): WriteRejection | undefined {
  if (bytes <= valueBytes) return undefined
  const message = `the value has ${bytes} bytes, at most ${valueBytes} are allowed here (limits.valueBytes)`
  return { code: 'VALUE_TOO_LARGE', message }
}
