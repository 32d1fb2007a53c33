/**
 * Keeps a release for later ones: what programs rely on, and what it stores. Run once at each release, from its own build:
 *
 *     npm run build && node dist/test/compat/released/record.js
 *
 * It writes `test/compat/released/VERSION/`: `surface.json`; `data/`, the data directory of a daemon that was stopped; `backup/`, a
 * backup of the same map; `map.jsonl`, its export; `fleet.key`, the network key that both were made with; `default.yaml`, all
 * settings; and `fleet/` (see `fleets.ts`). Then add the release to `releases.ts`.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import type { ControlClient } from '../../../src/control/client/client.ts'
import { program } from '../../harness/program.ts'
import { ProcessCluster, PROJECT_ROOT, bytes } from '../../harness/daemons.ts'
import { recordFleet } from './record-fleet.ts'
import { exported, keep, prune } from './stored.ts'
import { surfaceOf } from './surface.ts'

const FOR_EVER = Date.UTC(2200, 0, 1)

const { checkout, onlyFleet } = program(
  'record',
  'Keeps what a release offers and stores, for later ones.',
)
  .option('--checkout <dir>', 'another built checkout', PROJECT_ROOT)
  .option('--only-fleet', 'leave the rest of the folder as it is')
  .parse()
  .opts<{ checkout: string; onlyFleet?: true }>()
const root = path.resolve(checkout)
const { version } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as {
  version: string
}
const target = path.join(PROJECT_ROOT, 'test/compat/released', version)

for (const record of [...(onlyFleet ? [] : [recordDaemon]), recordFleet]) {
  const fleet = new ProcessCluster()
  try {
    await record(fleet, root, version)
  } finally {
    await fleet.close()
  }
}

async function recordDaemon(fleet: ProcessCluster): Promise<void> {
  rmSync(target, { recursive: true, force: true })
  mkdirSync(target, { recursive: true })
  const { file } = fleet.networkKey()
  const daemon = await fleet.start({
    name: 'kept',
    program: path.join(root, 'bin/hearsayd'),
    settings: { networkKey: file },
  })
  const { client } = daemon
  const put = (key: string, value: string, options = {}) =>
    client.put(bytes(key), bytes(value), options)

  await put('plain', 'a value')
  await put('plain', 'written again')
  await put('empty', '')
  await put('k'.repeat(1_024), 'the longest key')
  await put('ключ with space/and\nline', 'ünïcode')
  await client.put(Uint8Array.of(0, 255, 128), Uint8Array.of(1, 0, 254))
  await put('lease', 'ends in 2200', { expiresAt: FOR_EVER })
  await put('large', 'hearsay '.repeat(600))
  await put('deleted', 'gone')
  await client.delete(bytes('deleted'))
  const { token } = await put('siblings', 'one')
  for (const value of ['two', 'three', 'four']) await put('siblings', value, { token })
  await writeKinds(client)
  await daemon.restart()
  await put('second run', 'of the same daemon')

  writeFileSync(path.join(target, 'map.jsonl'), await exported(client))
  const surface = await surfaceOf(root, client)
  writeFileSync(path.join(target, 'surface.json'), `${JSON.stringify(surface, undefined, 1)}\n`)
  const backup = [path.join(root, 'bin/hearsay'), '--socket', daemon.socket, 'backup']
  execFileSync(process.execPath, [...backup, path.join(target, 'backup')])
  await daemon.stop()
  prune(path.join(target, 'backup'))
  keep(daemon.data, path.join(target, 'data'))
  cpSync(file, path.join(target, 'fleet.key'))
  cpSync(path.join(root, 'config/default.yaml'), path.join(target, 'default.yaml'))
}

/** Every data type: without a TTL, with one, with one that was removed, and after a reset. */
async function writeKinds(client: ControlClient): Promise<void> {
  for (const ttl of ['none', 'in 2200', 'removed']) {
    const keyOf = (kind: string): Uint8Array => bytes(`${kind}, TTL ${ttl}`)
    const [counter, float, hash] = [keyOf('counter'), keyOf('float'), keyOf('hash')]
    const [set, zset, list] = [keyOf('set'), keyOf('sorted set'), keyOf('list')]
    await client.batch([
      { op: 'incr', key: counter, by: 100n },
      { op: 'delete', key: counter },
      { op: 'incr', key: counter, by: 7n },
      { op: 'hset', key: hash, field: bytes('name'), value: bytes('Anna') },
      { op: 'hincr', key: hash, field: bytes('logins'), by: 3n },
      { op: 'sadd', key: set, member: bytes('anna') },
      { op: 'sadd', key: set, member: bytes('ben') },
      { op: 'incrfloat', key: float, by: '0.1' },
      { op: 'incrfloat', key: float, by: '0.2' },
      { op: 'hincrfloat', key: hash, field: bytes('balance'), by: '-2.5' },
      { op: 'zadd', key: zset, member: bytes('anna'), score: 120, greater: true },
      { op: 'zadd', key: zset, member: bytes('ben'), score: 95 },
      { op: 'zincr', key: zset, member: bytes('ben'), by: 30.5 },
      { op: 'zincr', key: zset, member: bytes('removed'), by: 1 },
      { op: 'zrem', key: zset, member: bytes('removed') },
      { op: 'rpush', key: list, value: bytes('popped') },
      { op: 'lpush', key: list, value: bytes('middle') },
      { op: 'rpop', key: list },
      { op: 'rpush', key: list, value: bytes('last') },
      { op: 'lpush', key: list, value: bytes('first') },
    ])
    for (const key of ttl === 'none' ? [] : [counter, float, hash, set, zset, list]) {
      await client.batch([{ op: 'expire', key, expiresAt: FOR_EVER }])
      if (ttl === 'removed') await client.batch([{ op: 'persist', key }])
    }
  }
}
