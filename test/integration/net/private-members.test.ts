/** A daemon must not start with a libp2p package that lacks a private member which it patches. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { mdns } from '@libp2p/mdns'
import type { MulticastDNSComponents } from '@libp2p/mdns'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { pino } from 'pino'
import { createDaemon, defaultConfig } from '../../../src/index.ts'
import { Gossip } from '../../../src/net/gossip/gossip.ts'
import { createMdnsDiscovery } from '../../../src/net/discovery/mdns.ts'
import { createNode } from '../../../src/net/node.ts'
import type { Node } from '../../../src/net/node.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { notingLog } from '../contract/libp2p-world.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { QUIET } from '../../unit/net/memory-connection.ts'
import { useMemoryLan } from '../../unit/net/memory-lan.ts'

async function gossipsub(): Promise<Node['services']['pubsub']> {
  const privateKey = await generateKeyPair('Ed25519')
  const unconnected = { listen: [], announce: [], encrypters: [] }
  const node = await createNode({
    ...unconnected,
    privateKey,
    topic: 'map',
    tuning: TUNING_DEFAULTS,
  })
  return node.services.pubsub
}

/** As if a release had changed the class. */
async function replacing(
  instance: object,
  name: string,
  by: unknown,
  run: () => Promise<void>,
): Promise<void> {
  const prototype = Object.getPrototypeOf(instance) as Record<string, unknown>
  const original = prototype[name]
  prototype[name] = by
  try {
    await run()
  } finally {
    prototype[name] = original
  }
}

describe('the compatibility check for patched libp2p internals', () => {
  const lan = useMemoryLan()

  it('throws an error that names the internals missing from gossipsub', async () => {
    const service = await gossipsub()
    Reflect.deleteProperty(service, 'seenCache')
    Reflect.deleteProperty(service, 'opts')
    assert.throws(() => new Gossip(service, 'map', createTransportCounters()), {
      code: 'INCOMPATIBLE_DEPENDENCY',
      message:
        /^the installed @libp2p\/gossipsub lacks opts\.\w+, opts\.\w+, seenCache, which hearsay needs: install/,
    })
  })

  it('aborts daemon startup if a patched method is missing, and leaves the data directory usable', async () => {
    const dataDir = await mkdtemp(path.join(tmpdir(), 'hearsay-patches-'))
    const start = () => createDaemon(defaultConfig(dataDir), { log: pino({ level: 'silent' }) })
    try {
      await replacing(await gossipsub(), 'sendRpc', undefined, () =>
        assert.rejects(start(), { code: 'INCOMPATIBLE_DEPENDENCY', message: /lacks sendRpc,/ }),
      )
      await (await start()).stop()
    } finally {
      await rm(dataDir, { recursive: true })
    }
  })

  it('throws an error that names the internals missing from mDNS', async () => {
    const node = { getMultiaddrs: () => [], logger: { forComponent: () => QUIET } } as unknown
    const search = createMdnsDiscovery(node as Node, 'fleet', 1_000, () => {}, notingLog([]))
    await replacing(
      mdns()(node as MulticastDNSComponents),
      'start',
      async () => {},
      () =>
        assert.rejects(search.start(), {
          code: 'INCOMPATIBLE_DEPENDENCY',
          message: /@libp2p\/mdns lacks mdns\.send, mdns\.query,/,
        }),
    )
    await search.stop()
    assert.deepEqual(lan.open(), [])
  })

  it('requires package.json to pin each patched package to an exact version', async () => {
    const manifest = await readFile(path.join(PROJECT_ROOT, 'package.json'), 'utf8')
    const { dependencies } = JSON.parse(manifest) as { dependencies: Record<string, string> }
    for (const name of [
      '@chainsafe/libp2p-gossipsub',
      '@libp2p/mdns',
      '@libp2p/tcp',
      '@libp2p/yamux',
    ]) {
      assert.match(dependencies[name] ?? '', /(^|@)\d+\.\d+\.\d+$/, name)
    }
  })
})
