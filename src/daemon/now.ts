import type { Now } from '../core/now.ts'

export function nowOfProcess(): Now {
  return { wall: Date.now(), mono: performance.now() }
}
