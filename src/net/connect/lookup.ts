/**
 * Finds the addresses of a name, as the system does.
 *
 * Such a lookup cannot be cancelled, and a process cannot exit while one runs: without a DNS server that takes half a minute. So
 * `hearsayd` leaves its lookups to a child process, which it need not wait for. The resolver of Node that can be cancelled would
 * ignore /etc/hosts and the search domains.
 */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { getDefaultResultOrder } from 'node:dns'
import type { LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'

export type Resolve = (name: string) => Promise<LookupAddress[]>

/** The child ends itself if its parent dies. It does so by a signal, because an exit would wait for its lookups, too. */
const PROGRAM = `
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
process.on('message', ({ id, name }) =>
  require('node:dns').lookup(name, { all: true }, (error, found) =>
    process.send({ id, found, error: error && { ...error, message: error.message } }, () => {})))
if (!process.connected) process.exit()`

/** A killed process is gone within milliseconds, unless it hangs in the kernel. */
const KILLED_WITHIN_MS = 1_000

type Answer = { id: number } & (
  { found: LookupAddress[]; error: null } | { error: { message: string; code?: string } }
)

const resolveInThisProcess: Resolve = (name) => lookup(name, { all: true })

class LookupProcess {
  readonly #pending = new Map<number, (answer: Answer | undefined) => void>()
  #child: ChildProcess | undefined
  #lastId = 0
  #isEnded = false

  /** If the child cannot be started, or is killed, this process does the lookup. */
  readonly resolve: Resolve = async (name) => {
    const answer = await this.#requestLookup(name).catch(() => undefined)
    if (answer === undefined) return resolveInThisProcess(name)
    if (answer.error === null) return answer.found
    throw Object.assign(new Error(answer.error.message), answer.error)
  }

  /** Lookups that are running, and later ones, never settle: in this process they would delay its exit. */
  async stop(): Promise<void> {
    this.#isEnded = true
    this.#pending.clear()
    const child = this.#child
    if (child?.kill('SIGKILL') !== true) return
    // Waiting reaps the child. An orphan stays a zombie where no init process does that.
    await once(child, 'exit', { signal: AbortSignal.timeout(KILLED_WITHIN_MS) }).catch(
      () => undefined,
    )
  }

  #requestLookup(name: string): Promise<Answer | undefined> {
    return new Promise((resolve) => {
      if (this.#isEnded) return
      const child = (this.#child ??= this.#start())
      const id = ++this.#lastId
      this.#pending.set(id, resolve)
      child.send({ id, name })
    })
  }

  #start(): ChildProcess {
    const flags = ['--v8-pool-size=1', `--dns-result-order=${getDefaultResultOrder()}`]
    const child = spawn(process.execPath, [...flags, '--eval', PROGRAM], {
      env: { ...process.env, NODE_OPTIONS: '' },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    const lost = (): void => {
      if (this.#child !== child) return
      this.#child = undefined
      child.kill('SIGKILL')
      for (const answer of this.#pending.values()) answer(undefined)
      this.#pending.clear()
    }
    child.on('error', lost).on('exit', lost)
    return child.on('message', (answer: Answer) => {
      this.#pending.get(answer.id)?.(answer)
      this.#pending.delete(answer.id)
    })
  }
}

let resolver = resolveInThisProcess

export const resolveName: Resolve = (name) => resolver(name)

/** For a program that ends with `process.exit`. The child begins with the first lookup. Returns the function that ends it. */
export function useChildProcessResolver(): () => Promise<void> {
  const lookups = new LookupProcess()
  resolver = lookups.resolve
  // A fatal error exits at once. The child is then killed, but not waited for.
  process.once('exit', () => void lookups.stop())
  return () => lookups.stop()
}
