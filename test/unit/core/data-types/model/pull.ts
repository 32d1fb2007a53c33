/** Repair on a small scale: one daemon learns from another what it lacks, and what is gone. */
import type { Intervals } from '../../../../../src/core/dots/intervals.ts'
import { covers } from '../../../../../src/core/dots/intervals.ts'
import type { Change } from '../../../../../src/core/map/change.ts'
import type { Dot, Item } from '../../../../../src/core/items/item.ts'
import { applyKeyState } from '../../../../../src/core/anti-entropy/apply-key-state.ts'
import type { Seeded } from '../../../../harness/seeded.ts'
import { copyOf } from './site.ts'
import type { Site } from './site.ts'

interface Pull {
  asker: Site
  answerer: Site
  random: Seeded
  /** Whether it may stop in the middle. */
  mayBreak: boolean
}

/** After each step the world continues. */
export function* pull({ asker, answerer, random, mayBreak }: Pull): Generator<void> {
  const told = new Map(asker.replica.context)
  yield
  const known = new Map(answerer.replica.context)
  const isKnown = within(known)
  const isTold = within(told)
  const missing = decodeTentativeDots(known).filter((dot) => !isTold(dot))
  while (missing.length > 0) {
    const range = missing.splice(0, random.int(1, 4))
    const keys = new Set(
      range.flatMap(({ actor, counter }) => answerer.replica.held(actor, counter)?.key ?? []),
    )
    const lists = Array.from(keys, (key) => ({
      key,
      held: answerer.replica.siblings(key).map(copyOf),
    }))
    yield
    asker.change((change) => {
      for (const { key, held } of lists) take(change, key, held, isKnown)
      for (const { actor, counter } of range) change.markSeen(actor, counter)
    })
    if (mayBreak && random.chance(0.05)) return
    yield
  }
  for (const key of new Set([...asker.names(), ...answerer.names()])) {
    const held = answerer.replica.siblings(key).map(copyOf)
    const isDead = within(new Map(answerer.replica.context))
    yield
    asker.change((change) => take(change, key, held, isDead))
    if (mayBreak && random.chance(0.05)) return
  }
}

function within(context: ReadonlyMap<string, Intervals>): (dot: Dot) => boolean {
  return ({ actor, counter }) => covers(context.get(actor) ?? [], counter)
}

function decodeTentativeDots(context: ReadonlyMap<string, Intervals>): Dot[] {
  const dots: Dot[] = []
  for (const [actor, set] of context) {
    for (let at = 0; at < set.length; at += 2) {
      for (let counter = set[at]!; counter <= set[at + 1]!; counter++) dots.push({ actor, counter })
    }
  }
  return dots
}

function take(
  change: Change,
  key: string,
  held: readonly Item[],
  isDead: (dot: Dot) => boolean,
): void {
  const state = { key, held, items: held, removed: [], logged: [], hearsay: [], itemsRefused: 0 }
  applyKeyState(change, state, {
    isDead,
    checkMassDeletionGuard: () => 'heard',
    isPeerCatchingUp: false,
    mayHavePurged: () => false,
  })
}
