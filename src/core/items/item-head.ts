/**
 * The head of an encoded item: its first four protobuf fields, as every release writes them. They
 * hold the dot, the kind and the key, so a stored item keeps only the rest, its tail.
 */
import { encodingLength } from 'uint8-varint'
import type { ItemHeader } from './item-header.ts'

export type Head = Readonly<Pick<ItemHeader, 'actor' | 'counter' | 'kind' | 'key'>>

const ACTOR_TAG = (1 << 3) | 2
const COUNTER_TAG = 2 << 3
const KIND_TAG = 3 << 3
const KEY_TAG = (4 << 3) | 2
const TAG_COUNT = 4

export function headLength({ actor, counter, kind, key }: Head): number {
  return (
    TAG_COUNT +
    encodingLength(actor.length) +
    actor.length +
    encodingLength(counter) +
    encodingLength(kind) +
    encodingLength(key.length) +
    key.length
  )
}

/** Writes the head to the start of `into`, and returns its length. */
export function writeHead({ actor, counter, kind, key }: Head, into: Uint8Array): number {
  let at = writeString(into, 0, ACTOR_TAG, actor)
  at = writeNumber(into, at, COUNTER_TAG, counter)
  at = writeNumber(into, at, KIND_TAG, kind)
  return writeString(into, at, KEY_TAG, key)
}

export function writeNumber(into: Uint8Array, from: number, tag: number, value: number): number {
  let at = from
  let rest = value
  into[at++] = tag
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) into[at++] = rest | 0x80
  into[at++] = rest
  return at
}

export function writeString(into: Uint8Array, from: number, tag: number, text: string): number {
  const at = writeNumber(into, from, tag, text.length)
  for (let i = 0; i < text.length; i++) into[at + i] = text.charCodeAt(i)
  return at + text.length
}
