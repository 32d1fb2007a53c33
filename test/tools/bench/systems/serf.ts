/** Agents of HashiCorp's Serf, with the `lan` profile and encryption. Its events are best effort, and not stored. */
import { execFile, execFileSync } from 'node:child_process'
import { promisify } from 'node:util'
import { Server, versionOf } from './server.ts'

const run = promisify(execFile)
const GOSSIP_PORT = 7946
const RPC_PORT = 17_000

export const serfVersion = (): string | undefined => versionOf('serf', /(\d\S*)/)

/** Each agent has a loopback address of its own, so the network namespace must be one's own. */
export class SerfFleet {
  readonly #key = execFileSync('serf', ['keygen'], { encoding: 'utf8' }).trim()
  readonly #agents: Server[] = []

  add(): void {
    const index = this.#agents.length
    // `Server` writes pairs, so the subcommand shares one with a flag.
    const flags = {
      agent: `-node=m${index}`,
      '-bind': `127.0.1.${index + 1}:${GOSSIP_PORT}`,
      '-rpc-addr': `127.0.0.1:${RPC_PORT + index}`,
      '-encrypt': this.#key,
      '-retry-join': `127.0.1.1:${GOSSIP_PORT}`,
      '-retry-interval': '2s',
    }
    this.#agents.push(new Server('serf', () => flags, ['env', 'GOMAXPROCS=1']))
  }

  /** Whether every agent has logged every other. Asking them would add to the traffic. */
  isWhole(): boolean {
    return this.#agents.every(({ log }) => {
      return new Set(log.match(/EventMemberJoin: m\d+/g)).size === this.#agents.length
    })
  }

  async event(index: number, name: string, payload: string): Promise<void> {
    const address = `-rpc-addr=127.0.0.1:${RPC_PORT + index}`
    await run('serf', ['event', '-coalesce=false', address, name, payload])
  }

  async close(): Promise<void> {
    await Promise.all(this.#agents.map((agent) => agent.stop()))
  }
}
