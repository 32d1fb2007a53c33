import type { Now } from '../core/now.ts'

export function readSystemClocks(): Now {
  return { wall: Date.now(), mono: performance.now() }
}
