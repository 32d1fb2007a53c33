/** Which words of a command are keys. */
import type { Arguments } from './arguments.ts'

export interface KeySpec {
  /** Positions of its keys: the first, the last (negative: from the end), and the step. */
  readonly keys: readonly [first: number, last: number, step: number]
  /** Position of a word that says how many further keys follow it. */
  readonly keyCountAt?: number
}

export function keyPositions(
  { keys: [first, last, step], keyCountAt }: KeySpec,
  args: Arguments,
): number[] {
  const positions: number[] = []
  const end = last < 0 ? args.length + last : last
  if (first > 0) for (let at = first; at <= end; at += step) positions.push(at)
  if (keyCountAt === undefined) return positions
  const lastCounted = keyCountAt + Number(args.text(keyCountAt))
  // Then the command fails, and reads no key.
  if (lastCounted >= args.length) return positions
  for (let at = keyCountAt + 1; at <= lastCounted; at++) positions.push(at)
  return positions
}

/** The keys of a command, by the core's names. Those of a script are the ones that it declares. */
export function keysOf(command: KeySpec, args: Arguments): string[] {
  return keyPositions(command, args).map((at) => args.key(at))
}
