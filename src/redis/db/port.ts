/** What the Redis server needs of the map. */
import type { Answer, Question } from '../../core/asking.ts'
import type { Command, Mutated, WriteRequest } from '../../core/data-types/index.ts'
import type { Replica } from '../../core/map/replica.ts'

export interface Questions {
  submitQuery<Q extends Question>(question: Q): Promise<Answer<Q['type']>>
}

export interface MapPort extends Questions {
  /** Runs a command after all that was written before it. Resolves when it is on the disk. */
  submitCommand<T>(
    run: Command<T>,
    options: Omit<WriteRequest, 'run'>,
  ): Promise<{ value: T } & Mutated>
  readonly map: Replica
  /** The map, for a client that reads. This also tells the core to serve clients first. */
  read(): Replica
}
