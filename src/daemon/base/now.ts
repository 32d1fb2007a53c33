import type { Now } from '../../core/base/now.ts'

export function readSystemClocks(): Now {
  return { wall: Date.now(), mono: performance.now() }
}
