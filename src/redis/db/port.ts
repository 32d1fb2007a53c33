/** What the Redis server needs of the map. */
import type { Answer, Question } from '../../core/asking.ts'
import type { Command } from '../../core/data-types/index.ts'
import type { Dot } from '../../core/map/item.ts'
import type { Replica } from '../../core/map/replica.ts'

export interface Commands {
  /**
   * One step, after all that was written before it; `isWhole`: several that are applied atomically. `bytes`: what
   * it takes in memory while it waits. Those of one `stream` apply in their order, even if one takes several commits.
   */
  command<T>(
    run: Command<T>,
    options?: { bytes?: number; isWhole?: boolean; stream?: object },
  ): Promise<{ value: T; dots: Dot[]; removed: Dot[] }>
}

export interface Questions {
  ask<Q extends Question>(question: Q): Promise<Answer<Q['type']>>
}

export interface MapPort extends Commands, Questions {
  readonly map: Replica
  /** The same for a client that reads: clients are served first. */
  read(): Replica
}
