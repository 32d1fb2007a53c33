/** Queries from the shell. Each is an event with a request id, and one effect with the same id answers it. */
import type { CoreEffect, CoreEvent } from './events.ts'

/** The effect that answers each event. */
interface Answers {
  greet: 'greeted'
  repair: 'repaired'
  converged: 'convergence'
  fleetConverged: 'fleetConvergence'
  readersConverged: 'readerConvergence'
  resync: 'resynced'
  confirm: 'confirmed'
  await: 'awaited'
  follow: 'awaited'
  fresh: 'freshness'
  drain: 'drained'
  found: 'founded'
}

type Asked = keyof Answers
type WithoutId<T> = T extends CoreEvent ? Omit<T, 'id'> : never

export type Question<T extends Asked = Asked> = WithoutId<Extract<CoreEvent, { type: T }>>
export type Answer<T extends Asked = Asked> = Extract<CoreEffect, { type: Answers[T] }>
