/** Clients that put, delete and read strings. `FleetChecks` judges their responses. */
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import { Seeded } from '../../harness/seeded.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import type { Op } from '../scenario.ts'

export class RegisterClients {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  /** Version tokens, by the id of the step that read them. */
  readonly #tokens = new Map<number, Dot[]>()

  constructor(fleet: SimCluster, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
  }

  write(id: number, node: SimNode, ops: readonly Op[]): void {
    if (!node.isOn) return
    const random = new Seeded(this.#fleet.seed, `step ${id}`)
    const { wall } = this.#fleet.now(node)
    const mutations = ops.map(({ op, key, bytes, ttl, token, blind }): LocalMutation => {
      const seen = token === undefined ? undefined : this.#tokens.get(token)
      const observed = blind === true ? [] : seen
      const target = { key: keyOf(key), ...(observed && { observed }) }
      if (op === 'delete') return { op, ...target }
      const expiry = ttl === 0 ? 0 : Math.max(wall + ttl, 1)
      if (ttl !== 0) this.#causes.firstLeaseEnd = Math.min(this.#causes.firstLeaseEnd, expiry)
      return { op, ...target, value: randomValue(random, bytes), expiry }
    })
    this.#fleet.write(node, mutations)
  }

  read(id: number, node: SimNode, key: number): void {
    if (!node.awake) return
    this.#fleet.dispatch(node, { type: 'read' })
    const siblings = node.live.replica.siblings(keyOf(key))
    this.#tokens.set(
      id,
      siblings.map(({ actor, counter }) => ({ actor, counter })),
    )
  }
}

export function keyOf(key: number): string {
  return `key${key}`
}

export function isRegisterKey(key: string): boolean {
  return /^key\d+$/.test(key)
}

/** The first bytes are random, so that values differ. */
export function randomValue(random: Seeded, bytes: number): Uint8Array {
  const value = new Uint8Array(bytes)
  value.set(random.bytes(Math.min(bytes, 16)))
  return value
}
