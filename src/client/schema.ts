/** The validation of typed values. Any program may have written them, so each one that is read is validated. */
import { HearsayError, wrongTypeError } from '../errors.ts'

interface Issue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

type Verdict<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] }

/** A validator that implements Standard Schema, as those of zod, Valibot and ArkType do. */
export interface Schema<T, Input = T> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Verdict<T> | Promise<Verdict<T>>
    readonly types?: { readonly input: Input; readonly output: T } | undefined
  }
}

export interface Tolerance {
  /** If this is given, a key with an invalid value counts as absent. Otherwise the iteration throws INVALID_VALUE. */
  onInvalid?: (error: HearsayError, key: string) => void
}

export function checkSchema(schema: Schema<unknown>): void {
  if (typeof (schema as Partial<typeof schema> | null)?.['~standard']?.validate !== 'function')
    throw wrongTypeError('the schema', 'a Standard Schema, such as one of zod', schema)
}

/** Returns the output of the schema. Throws INVALID_VALUE. */
export async function validate<T>(
  schema: Schema<T, unknown>,
  key: string,
  json: unknown,
): Promise<T> {
  const verdict = await schema['~standard'].validate(json)
  if (verdict.issues === undefined) return verdict.value
  const message = `the value of ${key} does not match the schema: ${describeIssues(verdict.issues)}`
  throw new HearsayError('INVALID_VALUE', message, { cause: verdict.issues })
}

/** Undefined for an invalid value that `onInvalid` has got. */
export async function tolerate<T>(
  key: string,
  value: Promise<T>,
  onInvalid: Tolerance['onInvalid'],
): Promise<T | undefined> {
  try {
    return await value
  } catch (error) {
    if (onInvalid === undefined || !(error instanceof HearsayError)) throw error
    onInvalid(error, key)
    return undefined
  }
}

const ISSUES_SHOWN_MAX = 3

function describeIssues(issues: readonly Issue[]): string {
  const shown = issues.slice(0, ISSUES_SHOWN_MAX).map(({ message, path = [] }) => {
    const names = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))
    return names.length === 0 ? message : `${names.join('.')}: ${message}`
  })
  const more = issues.length - shown.length
  return shown.join('; ') + (more > 0 ? `; and ${more} more` : '')
}
