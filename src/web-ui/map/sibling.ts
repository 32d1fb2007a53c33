/** The values of a key, as the daemon sends them. */
import type { CollectionType, Column, ValueKind } from '../../api/data-types.ts'
import type { NameOf } from '../names.ts'
import { fetchJson, Refused, streamJsonLines } from '../server.ts'
import type { Editing } from './draft.ts'

export interface Sibling {
  kind: ValueKind
  value?: string
  valueBase64?: string
  size?: number
  time: { ms: number }
  writer: string
  expiresAt?: number
  fixed?: true
}

export interface Values {
  token: string
  siblings: Sibling[]
}

/** A line of a collection. */
export type Part = Partial<Record<Exclude<Column, 'score'> | `${Column}Base64`, string>> & {
  score?: number | string
  siblings?: Sibling[]
}

/** What the parts of the panel of a key get. */
export interface OpenKey {
  /** Percent-encoded. */
  name: string
  entry: Values
  nameOf: NameOf
  editing: Editing
}

/** Undefined if the key is absent. */
export async function fetchKey(key: string, signal?: AbortSignal): Promise<Values | undefined> {
  try {
    return await fetchJson(`/key?key=${key}`, signal)
  } catch (error) {
    if (error instanceof Refused && error.code === 'NOT_FOUND') return undefined
    throw error
  }
}

export function streamParts(name: string, type: CollectionType, range = '', signal?: AbortSignal) {
  return streamJsonLines<Part>(`/key?key=${name}&parts=${type.parts}${range}`, signal)
}

export function expiryOf({ expiresAt, fixed }: Partial<Sibling> = {}) {
  return expiresAt === undefined ? {} : { expiresAt, ...(fixed && { fixed }) }
}
