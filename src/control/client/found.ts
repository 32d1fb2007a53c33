import type { Completeness, DotView, SiblingView } from '../../api/daemon.ts'

/** The winner of a key, or that there is none. `message` then says what this means if data may be missing. */
export type Found =
  | { found: false; completeness: Completeness; message: string }
  | {
      found: true
      completeness: Completeness
      value: Uint8Array
      token: string
      siblingCount: number
      /** For a collection, `value` has its fields or members as lines of JSON. `kinds` reads them. */
      kind: SiblingView['kind']
      size?: number
      /** Of a member of a sorted set. */
      rank?: number
      dot: DotView
      time: { ms: number; tick: number }
      writer: string
      expiresAt?: number
    }
