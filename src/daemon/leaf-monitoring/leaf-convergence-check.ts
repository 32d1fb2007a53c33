/**
 * `converged --leaves` for the leaves of other members: an echo algorithm. A member that is asked
 * first catches up with the initiator, then asks its own leaves and the members not yet asked.
 */
import { randomUUID } from 'node:crypto'
import { WAIT_MS_MAX } from '../../api/limits.ts'
import type { PeerId } from '../../net/transport.ts'
import { settlesWithin } from '../../util/settles-within.ts'
import type { HostedMap } from '../maps/hosted-map.ts'
import type { MemberLinks } from './member-links.ts'
import type { LeafSyncState } from '../data/convergence.ts'
import type { MemberMessage } from './messages.ts'

/** Of a request's time, for each of the two steps of a responder. The rest is for the network. */
const STEP_SHARE = 0.45

type ConvergenceRequest = Extract<MemberMessage, { type: 'convergeAsk' }>

export interface LeafConvergenceCheckHost {
  self: PeerId
  links: MemberLinks
  mapOf(name: string): HostedMap | undefined
  isLeaf(peer: PeerId): boolean
}

export class LeafConvergenceCheck {
  readonly #host: LeafConvergenceCheckHost
  /** By the id of the request and the member that was asked. */
  readonly #awaited = new Map<string, (leaves: LeafSyncState[]) => void>()
  /** A request that arrives again on another path gets an empty answer. */
  readonly #inProgress = new Set<string>()

  constructor(host: LeafConvergenceCheckHost) {
    this.#host = host
  }

  /** The leaves of other members that have answered in time, each with what it has. */
  queryLeafSyncStates(map: string, withinMs: number): Promise<LeafSyncState[]> {
    const asked = [this.#host.self]
    return this.#forwardToMembers({ type: 'convergeAsk', id: randomUUID(), map, withinMs, asked })
  }

  async onMemberRequest(from: PeerId, request: ConvergenceRequest): Promise<void> {
    const { id } = request
    const isNew = !this.#inProgress.has(id)
    this.#inProgress.add(id)
    // A map that closes or fails meanwhile confirms nothing.
    const leaves = isNew ? await this.#collectLeafSyncStates(from, request).catch(() => []) : []
    if (isNew) this.#inProgress.delete(id)
    this.#host.links.send(from, { type: 'convergeAnswer', id, leaves })
  }

  onMemberResponse(from: PeerId, id: string, leaves: LeafSyncState[]): void {
    this.#awaited.get(`${id} ${from}`)?.(leaves)
  }

  async #collectLeafSyncStates(
    requester: PeerId,
    request: ConvergenceRequest,
  ): Promise<LeafSyncState[]> {
    const driver = this.#host.mapOf(request.map)?.driver
    if (driver === undefined) return []
    const withinMs = Math.ceil(STEP_SHARE * Math.min(request.withinMs, WAIT_MS_MAX))
    const { peers } = (await driver.submitQuery({ type: 'converged', withinMs })).result
    const writers = peers.filter(({ peer }) => this.#host.isLeaf(peer))
    const [{ result }, further] = await Promise.all([
      driver.submitQuery({ type: 'readersConverged', withinMs }),
      this.#forwardToMembers({ ...request, withinMs }),
    ])
    const leaves = [
      ...writers.map(({ peer, there }) => ({ peer, ...there })),
      ...result.readers.map(({ name: _name, ...reader }) => reader),
      ...further,
    ]
    const hasAll = peers.find(({ peer }) => peer === requester)?.here.standing === 'has-all'
    return hasAll ? leaves : leaves.map(({ peer }) => ({ peer, standing: 'member-behind' }))
  }

  async #forwardToMembers(request: ConvergenceRequest): Promise<LeafSyncState[]> {
    const members = this.#host.links
      .responsiveMembers()
      .filter((one) => !request.asked.includes(one))
    const next = { ...request, asked: [...request.asked, ...members] }
    return (await Promise.all(members.map((member) => this.#queryMember(member, next)))).flat()
  }

  async #queryMember(member: PeerId, request: ConvergenceRequest): Promise<LeafSyncState[]> {
    if (!this.#host.links.send(member, request)) return []
    const key = `${request.id} ${member}`
    let leaves: LeafSyncState[] = []
    const answer = new Promise((resolve) =>
      this.#awaited.set(key, (all) => resolve((leaves = all))),
    )
    await settlesWithin(answer, request.withinMs)
    this.#awaited.delete(key)
    return leaves
  }
}
