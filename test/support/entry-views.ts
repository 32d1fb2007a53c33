/** Keys and values as a daemon shows them, for tests of what passes them on. */
import type { EntryView, SiblingView } from '../../src/daemon-api.ts'

export const STAMP = {
  time: { ms: 5, tick: 2 },
  dot: { actor: 'a'.repeat(32), counter: 7 },
  writer: 'anna',
}

export function sibling(value: string, more: Partial<SiblingView> = {}): SiblingView {
  return { kind: 'register', value: Buffer.from(value), ...STAMP, ...more }
}

export function entry(key: string, ...siblings: SiblingView[]): EntryView {
  return { key: Buffer.from(key), siblings, token: 'T' }
}

/** Newline-delimited JSON. A blank line is an error. */
export function objectsOf<T = unknown>(text: string): T[] {
  const lines = text === '' ? [] : text.replace(/\n$/, '').split('\n')
  return lines.map((line) => JSON.parse(line) as T)
}
