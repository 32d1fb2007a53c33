/** What a test and the process of its daemons send each other. Each request gets one reply, in order. */
import type { ErrorCode } from '../errors.ts'

/** The maps that a leaf holds. Those that it names are created. */
export interface LeafOptions {
  /** It writes a map of its own name, which it also knows as `own`. */
  ownMap?: boolean
  read?: readonly string[]
  write?: readonly string[]
}

export interface FleetOptions<Leaf extends string = string> {
  /** Named maps, besides `default`. */
  maps?: readonly string[]
  leaves?: Readonly<Record<Leaf, LeafOptions>>
}

export type Request =
  | ({ type: 'start'; names: readonly string[] } & FleetOptions)
  /** Each daemon is then connected to exactly the others of its group. */
  | { type: 'connect'; groups: readonly (readonly string[])[] }
  | { type: 'converge' }

export type Reply = { sockets: string[] } | { code: ErrorCode; message: string }
