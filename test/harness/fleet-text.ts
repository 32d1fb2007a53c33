/** Events, dots and replicas of simulated fleets as text, for people and to compare them. */
import { toBinaryString, toHex } from '../../src/core/dots/bytes.ts'
import type { CoreEvent } from '../../src/core/contract/events.ts'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import { decodeLinkMessage } from '../../src/core/wire/link.ts'
import type { SimNode } from './sim-node.ts'

export function eventText(event: CoreEvent): string {
  if (event.type === 'message') {
    return `${typeOf(event.bytes)} from ${event.peer}, ${event.bytes.length} bytes`
  }
  if (event.type === 'gossip') {
    return `gossip by ${event.author}: ${event.deltas.map(({ dot }) => short(dot)).join(' ')}`
  }
  if (event.type === 'write') {
    return `write ${event.id}: ${event.mutations.map(describeMutation).join(', ')}`
  }
  return 'peer' in event ? `${event.type} ${event.peer}` : event.type
}

/** Also for a message that makes the decoder throw, because this text explains the failure. */
function typeOf(bytes: Uint8Array): string {
  try {
    const message = decodeLinkMessage(bytes)
    return typeof message === 'string' ? message : message.type
  } catch {
    return 'undecodable'
  }
}

function describeMutation({ op, key, observed }: LocalMutation): string {
  return `${op} ${key}${observed === undefined ? '' : ` over [${observed.map(short).join(' ')}]`}`
}

/** A dot for people: the peer's and the run's part of the actor are shortened. */
export function short(dot: { actor: string; counter: number }): string {
  const hex = Array.from(dot.actor.slice(8, 9) + dot.actor.slice(0, 2), (char) =>
    char.charCodeAt(0).toString(16).padStart(2, '0'),
  )
  return `${hex.join('')}:${dot.counter}`
}

/** Hashes of what a replica is: quick to compare. */
export function summaryOf(node: SimNode): string {
  const { replica } = node.live
  const { count, lanes } = replica.sum(undefined, undefined)
  const { context } = replica
  return `${toHex(toBinaryString(context.hash()))} ${context.dots} ${count} ${lanes.join()}`
}

/** What a replica is, as text: equal texts for equal replicas. */
export function stateOf(node: SimNode): string {
  const { replica } = node.live
  const items = Array.from(replica.fromDot('', 0), (item) => `${short(item)} ${item.key}`)
  const context = Array.from(replica.context, ([actor, set]) => `${toHex(actor)} ${set.join()}`)
  const sum = replica.sum(undefined, undefined)
  return [...context.sort(), ...items, `sum ${sum.count} ${sum.lanes.join()}`].join('\n')
}
