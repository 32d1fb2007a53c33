/**
 * The fields of a hash and the members of a set as lines of JSON, in both directions.
 *
 *     field    {"field":F,"siblingCount":1,"kind":"register","value":V}, or with all values {"field":F,"siblings":[S, …]}
 *     member   {"member":M}
 *
 * S is as in `entry-json.ts`. They are read in steps, like a listing: each is shown as it is at that moment.
 */
import { setImmediate } from 'node:timers/promises'
import type { Daemon, PartView, SiblingView } from '../../api/daemon.ts'
import { failureLine } from './http-errors.ts'
import { siblingJson, siblingOf } from './entry-json.ts'
import { bytesField, required } from './json.ts'
import type { JsonObject } from './json.ts'
import { CHUNK_BYTES, SCAN_KEYS_MAX } from './limits.ts'

export type PartsOf = 'fields' | 'members'

/** A field of a hash with the value that is shown. */
export interface Field {
  field: Uint8Array
  value: Uint8Array
  kind: SiblingView['kind']
  siblingCount: number
}

export function memberJson(member: Uint8Array): string {
  return `{${bytesField('member', member)}}`
}

export function fieldJson({ field, value, kind, siblingCount }: Field): string {
  const about = `"siblingCount":${siblingCount},"kind":"${kind}"`
  return `{${bytesField('field', field)},${about},${bytesField('value', value)}}`
}

function partLine(of: PartsOf, { name, siblings }: PartView, all: boolean): string {
  if (of === 'members') return memberJson(name)
  if (all)
    return `{${bytesField('field', name)},"siblings":[${siblings.map(siblingJson).join(',')}]}`
  const { kind, value } = siblings[0]!
  return fieldJson({ field: name, value, kind, siblingCount: siblings.length })
}

export async function* partLines(
  daemon: Daemon,
  key: Uint8Array,
  { of, all, signal }: { of: PartsOf; all: boolean; signal: AbortSignal },
): AsyncGenerator<string> {
  let after: Uint8Array | undefined
  try {
    for (;;) {
      signal.throwIfAborted()
      const options = { limit: SCAN_KEYS_MAX, ...(after === undefined ? {} : { after }) }
      const parts = daemon.kinds[of](key, options)
      let text = ''
      for (const part of parts) {
        text += `${partLine(of, part, all)}\n`
        after = part.name
        if (text.length < CHUNK_BYTES) continue
        yield text
        text = ''
      }
      if (text !== '') yield text
      if (parts.length < SCAN_KEYS_MAX) return
      await setImmediate()
    }
  } catch (error) {
    yield failureLine(error)
  }
}

export function fieldOfJson(object: JsonObject): Field {
  const { kind, siblingCount } = object as unknown as Field
  return { field: required(object, 'field'), value: required(object, 'value'), kind, siblingCount }
}

/** A field with all its values. */
export function fieldPartOfJson(object: JsonObject): PartView {
  const siblings = (object.siblings as JsonObject[]).map(siblingOf)
  return { name: required(object, 'field'), siblings }
}

export function memberOfJson(object: JsonObject): Uint8Array {
  return required(object, 'member')
}
