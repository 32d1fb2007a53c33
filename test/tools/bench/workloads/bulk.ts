/**
 * Bulk work on one node, beside a Redis that fsyncs every write.
 *
 * - Import: hearsay runs `hearsay import` on an RDB file. A running Redis cannot load one, so it gets
 *   the same documents from `redis-cli --pipe`. The CPU time includes the command.
 *   With `--beside`, the command of this build feeds the other build too.
 * - First sync: from the start of an empty node's process until it has every key on its disk.
 * - The latencies of a Redis client come from a second first sync, because hearsay gives clients
 *   priority, which would slow the first.
 * - INCR: as in the workload `redis`.
 * - `hearsay get` and `hearsay list`: whole commands, from the start of their process.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { PROJECT_ROOT, bytes } from '../../../harness/daemons.ts'
import type { Bench, Notes, Workload } from '../bench-run.ts'
import { catalogue } from '../documents.ts'
import type { Document } from '../documents.ts'
import { childrenCpuSeconds } from '../machine.ts'
import { metered, quantile } from '../meter.ts'
import { probeDuring } from '../probe.ts'
import { withFleets } from '../running-fleets.ts'
import { HearsayNode, hearsay } from '../systems/hearsay.ts'
import { connect, redis } from '../systems/redis.ts'
import { allHold, waitFor } from '../systems/system.ts'
import type { Cluster, Node, System } from '../systems/system.ts'
import { INCR, measureRequests } from './redis.ts'

const RIVAL = 'redis, always'
const HEARSAY = path.join(PROJECT_ROOT, 'bin/hearsay')
/** Every hundredth document of a copy is compared with the original. */
const CHECK_EVERY = 100
/** hearsay counts as idle after two seconds without a client. */
const REST_MS = 2_000
const COMMAND_RUNS = 8
const BATCH_KEYS = 1_000
const PAGE_KEYS = 100

interface Source {
  documents: Document[]
  /** The documents as SET commands in RESP, and as an RDB file. */
  commands: string
  rdb: string
}

/** The environment is minimal, because variables such as NODE_OPTIONS change the start of Node. */
async function run(program: string, args: string[], input = ''): Promise<string> {
  const running = promisify(execFile)(program, args, { env: { PATH: process.env['PATH'] } })
  // The exit code reports a program that has not read its input.
  running.child.stdin!.on('error', () => undefined).end(input)
  return (await running).stdout
}

function command({ daemon }: HearsayNode, ...args: string[]): Promise<string> {
  return run(process.execPath, [HEARSAY, '--socket', daemon.socket, ...args])
}

function redisCli(node: Node, args: string[], input?: string): Promise<string> {
  return run('redis-cli', ['-s', node.redisSocket!, ...args], input)
}

async function withNode<C extends Cluster, T>(
  system: { open(count: number): Promise<C> },
  work: (cluster: C) => Promise<T>,
): Promise<T> {
  const cluster = await system.open(1)
  try {
    return await work(cluster)
  } finally {
    await cluster.close()
  }
}

function prepareSource(redisServer: System, count: number): Promise<Source> {
  const documents = catalogue(count)
  const bulkString = (text: string): string => `$${text.length}\r\n${text}\r\n`
  const commands = documents
    .map(({ key, json }) => `*3\r\n${['SET', key, json].map(bulkString).join('')}`)
    .join('')
  const rdb = path.join(mkdtempSync(path.join(tmpdir(), 'bulk-')), 'dump.rdb')
  return withNode(redisServer, async ({ nodes }) => {
    await redisCli(nodes[0]!, ['--pipe'], commands)
    await redisCli(nodes[0]!, ['--rdb', rdb])
    return { documents, commands, rdb }
  })
}

async function check(node: Node, { documents }: Source): Promise<void> {
  const some = documents.filter((_, i) => i % CHECK_EVERY === 0)
  const values = await redisCli(node, ['MGET', ...some.map(({ key }) => key)])
  assert.equal(values.trimEnd(), some.map(({ json }) => json).join('\n'))
}

async function measureImport(node: Node, source: Source, note: Notes): Promise<void> {
  const keys = source.documents.length
  const commandBefore = childrenCpuSeconds()
  const { window } = await metered([node], () =>
    node instanceof HearsayNode
      ? command(node, 'import', source.rdb)
      : redisCli(node, ['--pipe'], source.commands),
  )
  const cpuSeconds = window.cpuSeconds + childrenCpuSeconds() - commandBefore
  assert.equal(await node.keys(), keys)
  await check(node, source)
  note('import', 's', window.seconds)
  note('import, CPU per key', 'µs', (cpuSeconds / keys) * 1e6)
}

/** Runs `measure` around the first sync of a new node, then checks that node and stops it. */
async function withFirstSync(
  cluster: Cluster,
  source: Source,
  measure: (sync: () => Promise<void>, started: readonly Node[]) => Promise<void>,
): Promise<void> {
  const started: Node[] = []
  const sync = async (): Promise<void> => {
    const node = await cluster.join!()
    started.push(node)
    await allHold([node], source.documents.length)
    await waitFor('durable copy', async () => (await node.isDurable?.()) ?? true)
  }
  try {
    await measure(sync, started)
    await check(started[0]!, source)
  } finally {
    await started[0]?.stop()
  }
}

function measureFirstSync(cluster: Cluster, source: Source, note: Notes): Promise<void> {
  const keys = source.documents.length
  return withFirstSync(cluster, source, async (sync, started) => {
    const { window } = await metered(cluster.nodes, sync, () => [...started])
    note('first sync', 's', window.seconds)
    note('first sync, wire bytes per key', 'B', window.wireBytes / keys, '≤ 110')
    note('first sync, CPU of both per key', 'µs', (window.cpuSeconds / keys) * 1e6)
    note('first sync, peak memory', 'MiB', window.peakMiB)
  })
}

async function measureClient(cluster: Cluster, source: Source, note: Notes): Promise<void> {
  const client = await connect(cluster.nodes[0]!.redisSocket!).connect()
  const documentOf = (i: number): Document => source.documents[i % source.documents.length]!
  const requests = {
    put: (i: number) => client.set(documentOf(i).key, documentOf(i).json),
    get: (i: number) => client.get(documentOf(i).key),
  }
  const measure = async (when: string, work: () => Promise<void>): Promise<void> => {
    const [waits] = await probeDuring(requests, work)
    note(`GET ${when}, p99`, 'ms', quantile(waits.get, 0.99))
    note(`SET ${when}, p99`, 'ms', quantile(waits.put, 0.99))
  }
  try {
    await measure('at rest', () => sleep(REST_MS))
    await withFirstSync(cluster, source, (sync) => measure('during a first sync', sync))
  } finally {
    client.destroy()
  }
}

async function measureDocuments(bench: Bench, systems: System[], source: Source): Promise<void> {
  const setting = `${source.documents.length.toLocaleString('en')} documents`
  await bench.alternate(setting, systems, ({ system, note }) =>
    withNode(system, async (cluster) => {
      await measureImport(cluster.nodes[0]!, source, note)
      await sleep(REST_MS)
      await measureFirstSync(cluster, source, note)
      await measureClient(cluster, source, note)
    }),
  )
  bench.compare(setting, 'import', RIVAL, '≤ 3.5')
  bench.compare(setting, 'first sync', RIVAL, '≤ 3')
}

async function measureIncr(bench: Bench, systems: System[]): Promise<void> {
  const load = bench.size({ ...INCR, requests: 1_000 }, INCR)
  await withFleets(bench, async (fleets) => {
    for (const system of systems) await fleets.open(system, 1)
    await fleets.alternate('50 clients', (cluster, turn) =>
      measureRequests(cluster, 'INCR', load, turn),
    )
  })
  bench.compare('50 clients', 'INCR, CPU', RIVAL, '≤ 12')
}

/** The mean CPU time and duration of a command whose output must match, in milliseconds. */
async function costOf(
  start: () => Promise<string>,
  output: RegExp,
): Promise<{ cpuMs: number; ms: number }> {
  const [cpuBefore, from] = [childrenCpuSeconds(), performance.now()]
  for (let i = 0; i < COMMAND_RUNS; i++) assert.match(await start(), output)
  return {
    cpuMs: ((childrenCpuSeconds() - cpuBefore) * 1000) / COMMAND_RUNS,
    ms: (performance.now() - from) / COMMAND_RUNS,
  }
}

async function measureCommands(bench: Bench, node: HearsayNode): Promise<void> {
  const keys = bench.size(10_000, 1_000_000)
  bench.progress(`bulk  ${keys} keys are written`)
  for (let at = 0; at < keys; at += BATCH_KEYS) {
    const put = (_: unknown, i: number) =>
      ({ op: 'put', key: bytes(`k${keys + at + i}`), value: bytes('v') }) as const
    await node.daemon.client.batch(Array.from({ length: BATCH_KEYS }, put))
  }
  await bench.alternate(`${keys.toLocaleString('en')} keys`, [hearsay], async ({ note }) => {
    const bare = await costOf(() => run(process.execPath, ['-e', '0']), /^$/)
    const get = await costOf(() => command(node, 'get', `k${keys}`), /^v\n?$/)
    note('`node -e 0`, CPU', 'ms', bare.cpuMs)
    note('`hearsay get`, CPU', 'ms', get.cpuMs)
    note('`hearsay get`, CPU, times bare Node', '', get.cpuMs / bare.cpuMs, '≤ 3.5')
    const page = await costOf(
      () => command(node, 'list', '--limit', String(PAGE_KEYS)),
      new RegExp(`^(k\\d+\n){${PAGE_KEYS}}$`),
    )
    const count = await costOf(() => command(node, 'list', '--count'), new RegExp(`^${keys}\n$`))
    note(`\`hearsay list --limit ${PAGE_KEYS}\``, 'ms', page.ms)
    note('`hearsay list --count`', 'ms', count.ms)
  })
}

export const bulkWorkload: Workload = {
  id: 'bulk',
  title: 'import, first sync, INCR and the command line',
  async run(bench) {
    const [redisServer] = redis()
    if (redisServer === undefined) return bench.progress('bulk  left out: Redis is not installed')
    const systems = [hearsay, ...bench.rivalsAmong(RIVAL)]
    const source = await prepareSource(redisServer, bench.size(10_000, 200_000))
    await measureDocuments(bench, systems, source)
    await measureIncr(bench, systems)
    await withNode(hearsay, ({ nodes }) => measureCommands(bench, nodes[0]!))
  },
}
