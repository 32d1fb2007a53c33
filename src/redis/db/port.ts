/** What the Redis server needs of the map. */
import type { CoreResponse, CoreRequest } from '../../core/contract/core-requests.ts'
import type { Command, MutationDots, WriteRequest } from '../../core/data-types/index.ts'
import type { Replica } from '../../core/map/replica.ts'

export interface CoreQueryPort {
  submitQuery<Q extends CoreRequest>(question: Q): Promise<CoreResponse<Q['type']>>
}

export interface MapPort extends CoreQueryPort {
  /** Runs a command after all that was written before it. Resolves when it is on the disk. */
  submitCommand<T>(
    run: Command<T>,
    options: Omit<WriteRequest, 'run'>,
  ): Promise<{ value: T } & MutationDots>
  readonly map: Replica
  /** The map, for a client that reads. This also tells the core to serve clients first. */
  replicaForClientRead(): Replica
}
