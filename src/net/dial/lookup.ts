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

export type Resolve = (name: string) => Promise<LookupAddress[]>

/** It ends only with its parent, and by a signal, because an exit would wait for its lookups, too. */
const PROGRAM = `
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
process.on('message', ({ id, name }) =>
  require('node:dns').lookup(name, { all: true }, (error, found) =>
    process.send({ id, found, error: error && { ...error, message: error.message } }, () => {})))
if (!process.connected) process.exit()`

type Answer = { id: number } & (
  { found: LookupAddress[]; error: null } | { error: { message: string; code?: string } }
)

const inProcess: Resolve = (name) => lookup(name, { all: true })

class LookupProcess {
  readonly #pending = new Map<number, (answer: Answer | undefined) => void>()
  #child: ChildProcess | undefined
  #lastId = 0

  /** If the child cannot be started, or is killed, this process does the lookup. */
  readonly resolve: Resolve = async (name) => {
    const answer = await this.#ask(name).catch(() => undefined)
    if (answer === undefined) return inProcess(name)
    if (answer.error === null) return answer.found
    throw Object.assign(new Error(answer.error.message), answer.error)
  }

  #ask(name: string): Promise<Answer | undefined> {
    return new Promise((resolve) => {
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

let resolver = inProcess

export const resolveName: Resolve = (name) => resolver(name)

/** For a program that ends with `process.exit`. The child begins with the first lookup. */
export function lookUpInChildProcess(): void {
  resolver = new LookupProcess().resolve
}
