/** Why a local write is refused. */

/** Codes are those of the error policy. */
export interface Refusal {
  code:
    | 'EMPTY_KEY'
    | 'KEY_TOO_LARGE'
    | 'VALUE_TOO_LARGE'
    | 'TOO_MANY_SIBLINGS'
    | 'BAD_TOKEN'
    | 'MEMORY_FULL'
    | 'WRONG_KIND'
    | 'NOT_AN_INTEGER'
    | 'NOT_A_NUMBER'
    | 'NEEDS_UPGRADE'
    | 'OUT_OF_RANGE'
    | 'WRITE_TOO_LARGE'
    | 'RESERVED_KEY'
    | 'BAD_ARGUMENT'
  message: string
}

export function tooManySiblings(limit: number): Refusal {
  const message = `the key would have more than ${limit} concurrent values: read them all, and write the right one without a version token, which replaces all`
  return { code: 'TOO_MANY_SIBLINGS', message }
}
