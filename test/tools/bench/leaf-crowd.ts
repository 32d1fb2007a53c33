/** Many leaves in a few processes. Each is a whole embedded daemon, and writes a reading to its own map every 10 seconds. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as rest } from 'node:timers/promises'
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { pino } from 'pino'
import { MAP_BYTES } from '../../../src/api/limits.ts'
import { formatLeafKey, readKeyFile } from '../../../src/config/key-file.ts'
import { createDaemon, defaultConfig } from '../../../src/index.ts'
import type { DaemonMap } from '../../../src/index.ts'
import { RosterFiles } from '../../../src/roster/files/files.ts'

const PROCESSES = 4
const WRITE_EVERY_MS = 10_000
const TTL_MS = 60 * 60_000

type Question = { type: 'confirmed'; since: number } | { type: 'stop writing' }

export function readingOf(leaf: string, n: number): { key: string; value: string } {
  return { key: `readings/${String(n).padStart(8, '0')}`, value: `${leaf} ${n}` }
}

export class Crowd {
  readonly names: string[]
  /** In memory: real devices do not wait for the disk of their hub. */
  readonly #directory = mkdtempSync('/dev/shm/hs-')
  readonly #processes: ChildProcess[] = []

  constructor(count: number) {
    this.names = Array.from({ length: count }, (_, i) => `pump-${i}`)
    process.on('exit', this.#remove)
  }

  /**
   * Lists the leaves in the roster of a stopped member, and writes the files that a join would give them. In a join each leaf
   * checks the signatures of all others, which takes minutes if a thousand share a machine.
   */
  async enrol(memberData: string): Promise<void> {
    const files = new RosterFiles(memberData)
    const state = (await files.read())!
    const { roster } = state
    const adminKey = await files.readAdminKey(roster)
    for (const name of this.names) {
      const data = path.join(this.#directory, name)
      const identity = await generateKeyPair('Ed25519')
      mkdirSync(data, { mode: 0o700 })
      writeFileSync(path.join(data, 'identity.key'), privateKeyToProtobuf(identity), {
        mode: 0o600,
      })
      const peer = String(peerIdFromPrivateKey(identity))
      await roster.append(adminKey, { type: 'leaf', peer, name, ownMapBytes: MAP_BYTES.own })
    }
    await files.write(state)
    const common = path.join(this.#directory, 'common')
    mkdirSync(common, { mode: 0o700 })
    const leafFiles = new RosterFiles(common)
    await leafFiles.writeLeafKey(formatLeafKey(readKeyFile(files.networkKey)))
    await leafFiles.write({ roster, adopts: false, joinedWith: [], secrets: new Map() })
    for (const name of this.names)
      cpSync(common, path.join(this.#directory, name), { recursive: true })
  }

  async start(): Promise<void> {
    for (let i = 0; i < PROCESSES; i++) {
      const names = this.names.filter((_, at) => at % PROCESSES === i)
      this.#processes.push(fork(import.meta.filename, [this.#directory, ...names]))
    }
    await Promise.all(this.#processes.map(answerOf))
  }

  /** Whether every leaf is complete, on a link that is not older than `since`. */
  async isConfirmed(since = 0): Promise<boolean> {
    return (await this.#ask<boolean>({ type: 'confirmed', since })).every(Boolean)
  }

  /** Returns how many readings each leaf has written. */
  async stopWriting(): Promise<Record<string, number>> {
    const counts = await this.#ask<[string, number][]>({ type: 'stop writing' })
    return Object.fromEntries(counts.flat())
  }

  async close(): Promise<void> {
    const running = this.#processes.filter((child) => child.kill('SIGKILL'))
    await Promise.all(running.map((child) => once(child, 'exit')))
    this.#remove()
  }

  readonly #remove = (): void => {
    for (const child of this.#processes) child.kill('SIGKILL')
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 })
  }

  #ask<T>(question: Question): Promise<T[]> {
    for (const child of this.#processes) child.send(question)
    return Promise.all(this.#processes.map(answerOf<T>))
  }
}

function answerOf<T>(child: ChildProcess): Promise<T> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new Error('a process with leaves has ended'))
    child.once('exit', ended).once('message', (answer) => {
      child.off('exit', ended)
      resolve(answer as T)
    })
  })
}

/** Resolves with the number of readings when `signal` ends it. */
async function write(name: string, map: DaemonMap, signal: AbortSignal): Promise<number> {
  const began = performance.now() + Math.random() * WRITE_EVERY_MS
  for (let n = 0; ; n++) {
    await rest(Math.max(0, began + n * WRITE_EVERY_MS - performance.now()))
    if (signal.aborted) return n
    const { key, value } = readingOf(name, n)
    await map.put(Buffer.from(key), Buffer.from(value), {
      expiresAt: Date.now() + TTL_MS,
      fixed: true,
    })
  }
}

async function runLeaves(directory: string, names: string[]): Promise<void> {
  process.on('disconnect', () => process.exit(1))
  const log = pino({ level: 'error' }, process.stderr)
  const maps = new Map<string, DaemonMap>()
  for (const name of names) {
    const daemon = await createDaemon(defaultConfig(path.join(directory, name)), { log })
    maps.set(name, daemon.map('own'))
  }
  const ended = new AbortController()
  const counts = Promise.all(
    [...maps].map(async ([name, map]) => [name, await write(name, map, ended.signal)]),
  )
  const isConfirmed = (map: DaemonMap, since: number): boolean =>
    map.completeness().state === 'complete' &&
    map.peers().some(({ connectedAt }) => connectedAt >= since)
  process.on('message', (question: Question) => {
    if (question.type === 'confirmed') {
      process.send!([...maps.values()].every((map) => isConfirmed(map, question.since)))
    } else {
      ended.abort()
      void counts.then((all) => process.send!(all))
    }
  })
  process.send!('started')
}

if (process.argv[1] === import.meta.filename)
  await runLeaves(process.argv[2]!, process.argv.slice(3))
