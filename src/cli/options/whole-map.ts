/**
 * For commands that take a missing key for a deleted one. On a daemon that lacks a part of the map, a counter that they write would
 * add to the one that arrives later, and a collection would merge with it.
 */
import type { Command } from 'commander'
import type { ControlClient } from '../../control/client/client.ts'
import { SyncedMapReader } from '../act/synced-map-reader.ts'
import { parseFirstSyncTimeout } from '../first-sync.ts'

export interface WholeMapOptions {
  timeout?: string
  force?: boolean
}

export function withInitialSyncOptions(command: Command): Command {
  return command
    .option('--timeout <duration>', 'how long to wait for a daemon that is syncing (1m)')
    .option('--force', 'write at once, even if the daemon lacks a part of the map')
}

/** Checks the flags now. The result waits until the daemon has the map, or throws NOT_HERE_YET. */
export function createInitialSyncWaiter({
  timeout,
  force,
}: WholeMapOptions): (client: ControlClient) => Promise<void> {
  const timeoutMs = parseFirstSyncTimeout(timeout)
  return async (client) => {
    if (force !== true)
      await new SyncedMapReader(client, timeoutMs).readWhenSynced(() => Promise.resolve())
  }
}
