/** Keys and values as a daemon shows them, for tests of what passes them on. */
import type { EntryView, SiblingView } from '../../src/api/daemon.ts'
import { NOW } from './status-fixture.ts'

export const ACTOR = 'a'.repeat(32)

export const STAMP = {
  time: { ms: NOW, tick: 2 },
  dot: { actor: ACTOR, counter: 7 },
  writer: 'WRITER',
}

export function sibling(value: string | Uint8Array, more: Partial<SiblingView> = {}): SiblingView {
  return { kind: 'register', value: Buffer.from(value), ...STAMP, ...more }
}

export function entry(key: string, ...siblings: SiblingView[]): EntryView {
  return { key: Buffer.from(key), siblings, token: 'TOKEN' }
}

/** Newline-delimited JSON. A blank line is an error. */
export function objectsOf<T = unknown>(text: string): T[] {
  const lines = text === '' ? [] : text.replace(/\n$/, '').split('\n')
  return lines.map((line) => JSON.parse(line) as T)
}
