/** Simulated fleets that believe no removal without proof, and items of a writer that is none of their nodes. */
import { makeRegister } from './registers.ts'
import type { Item } from '../../src/core/items/item.ts'
import { SIZES } from '../../src/core/contract/repair-sizes.ts'
import { binary, SimCluster, hash, SETTINGS } from './fleet.ts'
import type { SimNode } from './fleet.ts'
import { summaryOf } from './fleet-text.ts'

/** The writer. */
export const A = 'a'.repeat(16)

export function item(counter: number, key = `key${counter}`, value = counter): Item {
  const fields = { actor: A, counter, key, value: Uint8Array.of(value), ms: 1, tick: 0, expiry: 0 }
  return makeRegister(fields, hash)
}

/** A fleet with a strict guard. Node 0 is complete. */
export function fleetOf(nodes: number, removalsMax = 0, sizes = SIZES): SimCluster {
  const repair = { ...SETTINGS.repair, removalsMax }
  return new SimCluster({ seed: 1, nodes, settings: { ...SETTINGS, repair }, sizes })
}

export function agree(fleet: SimCluster, intervals = 6): boolean {
  const [first, ...others] = fleet.nodes
  fleet.pass(50)
  const agreed = (): boolean => others.every((node) => summaryOf(node) === summaryOf(first!))
  return fleet.until(agreed, intervals * fleet.settings.repair.interval)
}

export function putKeys(fleet: SimCluster, node: SimNode, keys: number): void {
  for (let i = 0; i < keys; i++) {
    fleet.write(node, [{ op: 'put', key: binary(`key${i}`), value: Uint8Array.of(i) }])
    fleet.pass(50)
  }
}
