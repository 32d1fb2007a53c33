/** Bugs that `--plant` puts into the real daemons, each with the checker that must find it. */
import { existsSync, writeFileSync } from 'node:fs'
import type { KeyRestore } from '../../../../src/api/daemon.ts'
import { formatNetworkKey } from '../../../../src/config/key-file.ts'
import { GossipBroadcaster } from '../../../../src/core/gossip/broadcaster.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { WriteOrderWatermarks } from '../../../../src/core/map/watermarks/watermarks.ts'
import { RollbackDetector } from '../../../../src/core/self/rollback.ts'
import { EngineView } from '../../../../src/core/engine/view.ts'
import { ReplicationWaiter } from '../../../../src/daemon/data/replication-waiter.ts'
import { Watchers } from '../../../../src/daemon/data/watchers.ts'
import { StoreWriter } from '../../../../src/daemon/engine/store-writer.ts'
import { HostedMap } from '../../../../src/daemon/maps/hosted-map.ts'
import { AllowList } from '../../../../src/daemon/members/allow-list.ts'
import { FleetGate } from '../../../../src/net/admission/gate.ts'
import type { CheckerName } from './checkers/all.ts'

/** Replaces a method of a class. The replacement is made of the original one and its object. */
function wrap<T extends object, K extends keyof T>(
  { prototype }: { prototype: T },
  name: K,
  replace: (original: T[K], self: T) => T[K],
): void {
  type Method = (...args: unknown[]) => unknown
  const original = prototype[name] as Method
  prototype[name] = function (this: T, ...args: unknown[]) {
    return (replace(original.bind(this) as T[K], this) as Method)(...args)
  } as T[K]
}

/** Changes each restore on its way into the map. An unfinished key passes for one that exists. */
function changeRestores(change: (restore: KeyRestore) => KeyRestore): void {
  wrap(HostedMap, 'writeBlock', (writeBlock) => async (operations, stream) => {
    const changed = operations.map((one) => (one.op === 'restore' ? change(one) : one))
    const { outcomes } = await writeBlock(changed, stream)
    return { outcomes: outcomes.map((one) => (one === 'unfinished' ? 'exists' : one)) }
  })
}

type Plants = Record<string, { foundBy: CheckerName; install(): void }>

/** Those that the faults of `guarantees` expose. */
export const PLANTS: Plants = {
  'ack-before-sync': {
    foundBy: 'durability',
    install: () => wrap(StoreWriter, 'commit', (commit) => (batch) => commit(batch, false)),
  },
  'gossip-half-a-write': {
    foundBy: 'order',
    install: () =>
      wrap(GossipBroadcaster, 'add', (add) => ([delta]) => {
        if (delta) add([{ ...delta, write: { first: delta.dot.counter, last: delta.dot.counter } }])
      }),
  },
  'always-kept': {
    foundBy: 'order',
    install: () =>
      void Object.defineProperty(WriteOrderWatermarks.prototype, 'verdict', { value: 'kept' }),
  },
  'last-writer-wins': {
    foundBy: 'merging',
    install: () =>
      wrap(Change, 'add', (add, change) => (item) => {
        add(item)
        if (!item.key.endsWith('/siblings')) return
        const latestFirst = change.siblings(item.key).toSorted((a, b) => b.ms - a.ms)
        for (const loser of latestFirst.slice(1)) change.remove(loser)
      }),
  },
  'ignored-delete': {
    foundBy: 'deletes',
    install: () =>
      wrap(Change, 'remove', (remove) => (item) => {
        if (!item.key.includes('s/data/b/7')) remove(item)
      }),
  },
  'always-complete': {
    foundBy: 'completeness',
    install: () => wrap(EngineView, 'completeness', () => () => ({ state: 'complete' })),
  },
  'reused-confirmation': {
    foundBy: 'confirmations',
    install() {
      const latest = new WeakMap<ReplicationWaiter, string[]>()
      wrap(ReplicationWaiter, 'confirm', (confirm, waits) => async (key, written, options) => {
        const peers = await confirm(key, written, options)
        if (peers.length >= options.peers) latest.set(waits, peers)
        return latest.get(waits) ?? peers
      })
    },
  },
  'session-never-waits': {
    foundBy: 'sessions',
    install: () => wrap(EngineView, 'includesSessionPosition', () => () => true),
  },
  'always-converged': {
    foundBy: 'converged',
    install: () =>
      wrap(ReplicationWaiter, 'converged', (converged) => async (options) => {
        return { ...(await converged(options)), converged: true }
      }),
  },
  'watch-ignores-cursor': {
    foundBy: 'watches',
    install: () =>
      wrap(
        Watchers,
        'watch',
        (watch) => (prefix, signal, _after, notices) => watch(prefix, signal, 'now', notices),
      ),
  },
  'watch-in-reverse': {
    foundBy: 'watches',
    install: () =>
      wrap(
        Watchers,
        'notify',
        (changed) => (keys, position) => changed([...keys].reverse(), position),
      ),
  },
  'revive-overwrites': {
    foundBy: 'tools',
    install: () => changeRestores((restore) => ({ ...restore, existing: 'replace' })),
  },
  'revive-skips-half-a-key': {
    foundBy: 'tools',
    install: () =>
      changeRestores((restore) => ({ ...restore, id: String(process.pid).padStart(8, '0') })),
  },
  'false-rollback': {
    foundBy: 'alarms',
    install: () => wrap(RollbackDetector, 'detect', () => (lacked) => lacked.size > 0),
  },
}

/** With those that need a scenario of `lifecycle`. */
export const ALL_PLANTS: Plants = {
  ...PLANTS,
  'only-last-secret': {
    foundBy: 'alarms',
    install: () =>
      wrap(FleetGate, 'replaceSecrets', (replace) => (secrets) => replace(secrets.slice(-1))),
  },
  'ignored-allow-list': {
    foundBy: 'isolation',
    install: () => wrap(AllowList, 'allows', () => () => true),
  },
  'watch-gap-after-restart': {
    foundBy: 'watches',
    install: () => void (existsSync('data') && PLANTS['watch-ignores-cursor']!.install()),
  },
  'built-in-key': {
    foundBy: 'isolation',
    install() {
      const [clusterId, secret] = [new Uint8Array(16).fill(1), new Uint8Array(32).fill(2)]
      const key = formatNetworkKey({ clusterId, fingerprintKey: secret, secrets: [secret] })
      writeFileSync('fleet.key', key)
    },
  },
  'no-drain': {
    foundBy: 'convergence',
    install() {
      wrap(GossipBroadcaster, 'add', () => () => undefined)
      process.on('SIGTERM', () => process.exit(0))
    },
  },
  'no-drain-after-false-yes': {
    foundBy: 'convergence',
    install() {
      ALL_PLANTS['no-drain']!.install()
      wrap(ReplicationWaiter, 'converged', () => async () => {
        return { converged: true, asOf: Date.now(), durationMs: 0, peers: [], unlinked: [] }
      })
    },
  },
}
