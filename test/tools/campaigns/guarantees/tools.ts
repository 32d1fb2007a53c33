/**
 * An operator who runs the real commands on one replica, under a prefix of their own: import, backup,
 * a range delete, a revive beside a client that writes the same keys, and export. A command that
 * fails while its daemon is down is repeated, as the manual advises.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { RESTORE_BYTES } from '../../../../src/control/format/limits.ts'
import { finished } from '../../../harness/cli.ts'
import type { Ran } from '../../../harness/cli.ts'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import { eventually } from '../timeouts.ts'
import type { Client } from './client.ts'
import { now, RIVAL_STATE } from './history.ts'
import type { History, KeyStates, Tool } from './history.ts'
import type { Stage } from './stage.ts'

const KEYS_OF_A_KIND = 8
const ELEMENTS = 10
/** Large by its bytes, which replicate much faster than enough small elements. */
const LARGE_ELEMENTS = 700
const LARGE_VALUE = 'v'.repeat(RESTORE_BYTES.socket / (LARGE_ELEMENTS - 20))
const TTL_MS = 24 * 3_600_000
/** Between two reads of the replicas, and two writes of the rival. */
const PAUSE_MS = 100
const NOTHING_TO_DELETE = 3

/** A key begins with its kind. */
const READS = { hash: 'HLEN', list: 'LLEN', register: 'GET', counter: 'GET' }
type Kind = keyof typeof READS

const kindOf = (key: string): Kind => key.split('/').at(-1)!.split('-')[0] as Kind
const stateOf = (contents: string | number, expiresAt?: number): string =>
  expiresAt === undefined ? `${contents}` : `${contents} until ${expiresAt}`

export class Operator {
  readonly #stage: Stage
  readonly #client: Client
  readonly #prefix: string
  readonly #dir: string
  readonly #source: KeyStates = {}
  readonly #largeKey: string | undefined
  readonly #begun = new Set<Tool>()
  #hasEnded = false

  constructor(stage: Stage, client: Client, { hasLargeKey = false } = {}) {
    this.#stage = stage
    this.#client = client
    this.#prefix = `tools/${stage.history.of('source').length}/`
    this.#dir = mkdtempSync(path.join(stage.cluster.daemon(client.replica.daemon).dir, 'tools-'))
    this.#largeKey = hasLargeKey ? `${this.#prefix}back/list-large` : undefined
    this.#writeSource()
  }

  /** Runs all commands, and `fault` as soon as `tool` is at work. */
  async work(tool: Tool, fault: () => Promise<void> | void): Promise<void> {
    const strike = async (): Promise<void> => {
      await eventually(
        `${tool} to begin`,
        async () => this.#hasEnded || (await this.#isAtWork(tool)),
      )
      await fault()
    }
    const run = this.#runAll().finally(() => (this.#hasEnded = true))
    await Promise.all([run, this.#readReplicas(), strike()])
  }

  /** Only a large key takes long enough to wait for the first write. */
  async #isAtWork(tool: Tool): Promise<boolean> {
    if (this.#largeKey === undefined || !this.#begun.has(tool)) return this.#begun.has(tool)
    while (!this.#hasEnded && (await this.#largeSize()) === 0) await sleep(5)
    return true
  }

  #writeSource(): void {
    const expiresAt = Date.now() + TTL_MS
    const names = Array.from({ length: KEYS_OF_A_KIND }, (_, n) =>
      Object.keys(READS).map((kind) => `${this.#prefix}${n === 0 ? 'gone' : 'back'}/${kind}-${n}`),
    ).flat()
    const large = this.#largeKey === undefined ? [] : [this.#largeKey]
    const lines = [...names, ...large].map((key) => {
      const [kind, size] = [kindOf(key), key === this.#largeKey ? LARGE_ELEMENTS : ELEMENTS]
      this.#source[key] = stateOf(size, expiresAt)
      if (READS[kind] === 'GET') return { key, kind, value: `${size}`, expiresAt }
      const value = key === this.#largeKey ? LARGE_VALUE : 'v'
      const parts = Array.from({ length: size }, (_, n) => ({ field: `${n}`, value }))
      return {
        key,
        siblings: [{ kind, expiresAt }],
        [kind === 'hash' ? 'fields' : 'elements']: parts,
      }
    })
    writeFileSync(
      path.join(this.#dir, 'source'),
      lines.map((line) => JSON.stringify(line)).join('\n'),
    )
    const [prefix, keys] = [this.#prefix, this.#source]
    this.#stage.history.add('source', {
      ...this.#client.replica,
      prefix,
      keys,
      large,
      revived: `${prefix}back/`,
    })
  }

  async #runAll(): Promise<void> {
    const [prefix, { history }] = [this.#prefix, this.#stage]
    const keys = Object.keys(this.#source)
    const count = (tool: Tool, counted: number, expected: number) =>
      history.add('count', { ...this.#client.replica, tool, counted, expected })

    const imported = await this.#run('import', () => ['import', 'source', '--force', '--json'])
    count('import', (JSON.parse(imported.out) as { keys: number }).keys, keys.length)
    await this.#read('import')

    const { attempt } = await this.#run('backup', (n) => ['backup', `backup-${n}`])
    const deleted = await this.#run('del', () => ['del', '--prefix', prefix])
    if (deleted.attempt === 0)
      count('del', Number(/deleted (\d+)/.exec(deleted.err)?.[1]), keys.length)
    await this.#read('del')

    const back = keys.filter((key) => key.startsWith(`${prefix}back/`))
    const [first, ...others] = back.filter((key) => kindOf(key) === 'register')
    await this.#writeAsRival(first!)
    const revive = [
      'restore',
      `backup-${attempt}`,
      '--revive',
      `${prefix}back/`,
      '--force',
      '--json',
    ]
    const rival = async (): Promise<void> => {
      for (const key of others.slice(1)) await sleep(PAUSE_MS).then(() => this.#writeAsRival(key))
    }
    const [revived] = await Promise.all([this.#run('revive', () => revive), rival()])
    const totals = JSON.parse(revived.out) as { keys: number; present: number }
    count('revive', totals.keys + totals.present, back.length)

    const { out } = await this.#run('export', () => ['export', '--prefix', prefix])
    history.add('keys', {
      ...this.#client.replica,
      prefix,
      keys: statesInExport(out),
      after: 'export',
    })
  }

  /** Throws if the command fails although its daemon runs. */
  async #run(tool: Tool, args: (attempt: number) => string[]): Promise<Ran & { attempt: number }> {
    const { daemon, map } = this.#client.replica
    const hearsay = [
      path.join(PROJECT_ROOT, 'bin/hearsay'),
      '--map',
      map,
      '--socket',
      this.#stage.cluster.daemon(daemon).socket,
    ]
    return this.#despiteOutages(async (attempt) => {
      this.#begun.add(tool)
      const options = { cwd: this.#dir, env: {} }
      const ran = await finished(spawn(process.execPath, [...hearsay, ...args(attempt)], options))
      if (ran.code === 0 || (ran.code === NOTHING_TO_DELETE && attempt > 0))
        return { ...ran, attempt }
      throw new Error(`${tool} on ${daemon} (${map}) exits with ${ran.code}: ${ran.err}`)
    })
  }

  async #despiteOutages<T>(request: (attempt: number) => Promise<T>): Promise<T> {
    const { daemon } = this.#client.replica
    const outages = () => this.#stage.history.of('outage', { daemon })
    for (let attempt = 0; ; attempt++) {
      await eventually(`${daemon} to run`, () => outages().every(({ end }) => end !== Infinity))
      const start = now()
      try {
        return await request(attempt)
      } catch (error) {
        if (outages().every(({ end }) => end < start)) throw error
      }
    }
  }

  async #read(after: Tool): Promise<void> {
    await this.#despiteOutages(() =>
      readKeys(this.#stage.history, this.#client, this.#prefix, after),
    )
  }

  async #largeSize(): Promise<number> {
    return Number((await this.#client.redis([['LLEN', this.#largeKey!]]))[0]!.text)
  }

  /** Writes once: a repetition could hide that the revive has replaced the value. */
  #writeAsRival(key: string): Promise<void> {
    const fields = { ...this.#client.replica, key, isAcknowledged: false }
    return this.#stage.history.during('rival', fields, (event) =>
      this.#stage.workload.attempt(this.#client, async () => {
        await this.#client.redis([['SET', key, RIVAL_STATE]])
        event.isAcknowledged = true
      }),
    )
  }

  get #replicas(): Client[] {
    return this.#stage.workload.clients.filter(
      ({ replica }) => replica.map === this.#client.replica.map,
    )
  }

  async #readReplicas(): Promise<void> {
    const { history, workload } = this.#stage
    for (let turn = 0; !this.#hasEnded; turn++) {
      const client = this.#replicas[turn % this.#replicas.length]!
      await workload.attempt(client, () => readKeys(history, client, this.#prefix))
      await sleep(PAUSE_MS)
    }
  }
}

/** Records the keys of a source as a replica has them at one moment. */
export async function readKeys(
  history: History,
  client: Client,
  prefix: string,
  after?: Tool | 'all',
): Promise<void> {
  const start = now()
  const names = Object.keys(history.of('source', { prefix })[0]!.keys)
  const { order, replies } = await client.multi(
    names.flatMap((key) => [
      [READS[kindOf(key)], key],
      ['PEXPIRETIME', key],
    ]),
  )
  if (order !== 'kept' && after === undefined) return
  const keys: KeyStates = {}
  for (const [at, key] of names.entries()) {
    const deadline = Number(replies[2 * at + 1]!.text)
    if (deadline !== -2)
      keys[key] = stateOf(replies[2 * at]!.text!, deadline < 0 ? undefined : deadline)
  }
  history.add('keys', { ...client.replica, prefix, keys, ...(after && { after }) }, start)
}

interface ExportedLine {
  key: string
  siblings: { value?: string; expiresAt?: number }[]
  fields?: unknown[]
  elements?: unknown[]
}

function statesInExport(text: string): KeyStates {
  const [keys, sizes] = [{} as KeyStates, new Map<string, number>()]
  for (const line of text.split('\n').filter(Boolean)) {
    const { key, siblings, fields, elements } = JSON.parse(line) as ExportedLine
    sizes.set(key, (sizes.get(key) ?? 0) + ((fields ?? elements)?.length ?? 0))
    keys[key] = stateOf(siblings[0]!.value ?? sizes.get(key)!, siblings[0]!.expiresAt)
  }
  return keys
}
