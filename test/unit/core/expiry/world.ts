/** A simulated fleet for the tests of expiry, with Redis commands as lines of text. */
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { PURGE_INTERVAL_MS, RedisFleet } from '../../../harness/redis-fleet.ts'
import type { FleetShape } from '../../../harness/redis-fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

export const HOUR_MS = 3_600_000
/** Enough for another member to take over, and for the records to follow the values. */
export const ROUNDS_MS = 6 * PURGE_INTERVAL_MS

export class ExpiryFixture {
  readonly fleet: RedisFleet
  readonly effects: CoreEffect[] = []

  constructor(
    nodes: number,
    { forgetAfterMs, ...shape }: Partial<FleetShape> & { forgetAfterMs?: number } = {},
    started = Infinity,
  ) {
    this.fleet = new RedisFleet({ seed: 1, nodes, ...shape }, false, {
      ...(forgetAfterMs && { forgetAfterMs }),
    })
    this.fleet.observers.push({
      after: (_node, _event, effects) => void this.effects.push(...effects),
    })
    this.fleet.form(this.fleet.nodes.slice(0, started))
  }

  get nodes(): [SimNode, SimNode, SimNode, SimNode, SimNode] {
    return this.fleet.nodes as ExpiryFixture['nodes']
  }

  do(node: SimNode, ...lines: string[]): void {
    for (const line of lines) this.fleet.send(node, [line.split(' ')], () => undefined)
    this.fleet.pass(200)
  }

  shows(node: SimNode, key: string): string {
    return [...this.fleet.view(node, key).subkeys].map((subkey) => subkey.join('')).join()
  }

  held(): number[] {
    return this.fleet.nodes.map((node) => node.live.replica.size)
  }

  waitsFor(node: SimNode): string[] {
    return node.live.garbage(this.fleet.now(node).wall).waitsFor.map(({ name }) => name)
  }

  refusals(): string[] {
    return this.effects.flatMap((one) =>
      one.type === 'commanded' && !one.outcome.ok ? [one.outcome.refusal.code] : [],
    )
  }

  logged(code: string): Record<string, unknown>[] {
    return this.effects.flatMap((one) =>
      one.type === 'log' && one.fields['code'] === code ? [one.fields] : [],
    )
  }

  jumpClock(node: SimNode, ms: number): void {
    node.wallAhead += ms
    this.fleet.dispatch(node, { type: 'tick' })
  }

  /** What "hearsay remove" does on each of the other members. */
  forget(member: SimNode): void {
    for (const node of this.fleet.running.filter((one) => one !== member)) {
      this.fleet.roster.lists.of(node).forget(member.id, this.fleet.now(node))
      this.fleet.dispatch(node, { type: 'tick' })
    }
  }

  /** Its map may grow by this much. */
  limit(node: SimNode, bytes: number): void {
    const writes = node.live.replica.bytes + bytes
    node.live.replica.memory.set({ writes, peers: writes * 1.1 })
  }
}
