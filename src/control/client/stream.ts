import type { Completeness } from '../../api/daemon.ts'

/** A stream of answers, and how far they can be trusted. Can be iterated once. */
export interface Stream<T> extends AsyncIterable<T> {
  completeness: Completeness
}
