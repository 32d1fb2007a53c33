/** A daemon of the model: the real roster code, joined as `FleetRoster` joins it, without disk, network or timers. */
import assert from 'node:assert/strict'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { InviteRequest, ReviewRequest } from '../../../../src/api/requests.ts'
import type { LostChangeView } from '../../../../src/api/roster.ts'
import { HearsayError } from '../../../../src/errors.ts'
import { RosterExchanger, stateAfterAdoption } from '../../../../src/roster/protocol/adoption.ts'
import type { RosterState } from '../../../../src/roster/files/files.ts'
import { withReport } from '../../../../src/roster/records/lost-changes.ts'
import { prepareRecovery } from '../../../../src/roster/admin/recovery.ts'
import type { Statement } from '../../../../src/roster/records/records.ts'
import { decideLostChanges, lostChangeViews } from '../../../../src/roster/admin/review.ts'
import { Roster } from '../../../../src/roster/records/roster.ts'
import { assertNotRemoved, assertNotSuspended } from '../../../../src/roster/files/standing.ts'
import {
  planSuccessor,
  signSuccessor,
  stateAfterSigning,
} from '../../../../src/roster/admin/successor.ts'
import {
  redeemTicket,
  renewTicket,
  secretToRedeem,
} from '../../../../src/roster/tickets/tickets.ts'
import type { Admin } from '../../../../src/roster/tickets/tickets.ts'
import { MemoryChannel } from '../machines.ts'
import { newKey } from './cheap-keys.ts'

const createMap = (): Promise<void> => Promise.resolve()

export const newPeerId = (): string => peerIdFromPrivateKey(newKey()).toString()

/** What another daemon gets of a roster: by a join, a backup or a theft. */
export function copyOf({
  roster,
  lostChanges,
}: Pick<RosterState, 'roster' | 'lostChanges'>): RosterState {
  const records = roster.recordsMissingFrom([]).map(({ signed }) => signed)
  const copy = new Roster(roster.admin, { records, receipts: [] })
  return { roster: copy, lostChanges, adopts: false, joinedWith: [], secrets: new Map() }
}

export class ModelDaemon {
  readonly peer: string
  readonly name: string
  state: RosterState
  /** The file `admin.key`. */
  key: PrivateKey | undefined
  exchanger!: RosterExchanger
  #starts = 0
  /** Called before each adoption. */
  onAdopt: (successor: Roster) => void = () => undefined

  constructor(peer: string, name: string, state: RosterState) {
    this.peer = peer
    this.name = name
    this.state = state
    this.restart()
  }

  get roster(): Roster {
    return this.state.roster
  }

  get isLeaf(): boolean {
    return this.roster.isOrWasLeaf(this.peer)
  }

  get hasKey(): boolean {
    return this.key?.publicKey.equals(this.roster.admin) === true
  }

  /** Changes with everything on which a meeting depends. */
  get version(): string {
    const { roster, lostChanges, wasRemoved } = this.state
    return `${this.peer} ${this.#starts} ${roster.label} ${roster.size} ${lostChanges?.length} ${wasRemoved}`
  }

  /** Forgets what is only in memory. */
  restart(): void {
    this.#starts++
    this.exchanger = new RosterExchanger({
      self: this.peer,
      roster: () => this.roster,
      lostChanges: () => this.state.lostChanges,
      adopt: (successor) => {
        this.onAdopt(successor)
        this.state = stateAfterAdoption(this.state, successor, this.peer)
      },
      onReport: (changes, reporter) => {
        this.state.lostChanges = withReport(this.state, changes, reporter) ?? this.state.lostChanges
      },
      wasRemoved: () => this.state.wasRemoved === true,
      onStranger: () => undefined,
    })
  }

  /** Throws if the daemon was removed. */
  admin(): Admin {
    assertNotRemoved(this.state, this.peer)
    return { peer: this.peer, key: this.key! }
  }

  async sign(statements: readonly Statement[]): Promise<void> {
    const { key } = this.admin()
    for (const statement of statements) await this.roster.append(key, statement)
  }

  /** Throws if the ticket is refused. */
  async redeem(
    { id: ticket, secret }: { id: string; secret: string },
    peer: string,
    now: number,
  ): Promise<void> {
    const { key } = this.admin()
    assertNotSuspended(this.state, ticket)
    const host = { adminKey: () => Promise.resolve(key), createMap }
    const known = await secretToRedeem(this.state, this.peer, host, ticket)
    if (known === undefined) throw new HearsayError('TICKET_REFUSED', 'the ticket is unknown')
    assert.equal(known, secret, 'F6: the redeemer has another secret')
    await redeemTicket(this.state, this.peer, host, { ticket, peer }, now)
    assert.ok(this.roster.mayRedeem(this.peer, ticket), 'F6: the device refuses its redeemer')
  }

  /** `fleet invite --refused`. Throws if the ticket cannot be renewed. */
  async renew(
    ticket: { id: string; secret: string },
    request: InviteRequest,
    now: number,
  ): Promise<void> {
    await renewTicket(this.state, this.admin(), request, now, ticket)
  }

  /** `recoveryKey`: the text of its file. */
  async changeKey(now: number, recoveryKey?: string, without: string[] = []): Promise<void> {
    const { state, roster: before } = this
    const endorser =
      recoveryKey === undefined
        ? { key: this.admin().key, base: before }
        : await prepareRecovery(before, recoveryKey, this.exchanger.shownRecoveryKeys)
    const request = { without, ...(recoveryKey !== undefined && { recoveryKey }) }
    const plan = planSuccessor(state, { peer: this.peer, name: this.name }, request, now)
    const key = newKey()
    const roster = await signSuccessor(before, plan, endorser, key, now)
    this.state = stateAfterSigning(state, roster)
    this.key = key
  }

  /** What makes `doctor` fail, and `fleet review` lists. */
  lostChanges(): LostChangeView[] {
    return lostChangeViews(this.state)
  }

  review(request: ReviewRequest, now: number): Promise<void> {
    return decideLostChanges(this.state, { ...this.admin(), createMap }, request, now)
  }

  /** A handshake. */
  async meet(other: ModelDaemon): Promise<void> {
    const [own, theirs] = [new MemoryChannel(), new MemoryChannel()]
    own.other = theirs
    theirs.other = own
    await Promise.all([this.#exchange(other, own), other.#exchange(this, theirs)])
  }

  async #exchange({ peer }: ModelDaemon, channel: MemoryChannel): Promise<void> {
    const { wasRemoved } = await this.exchanger.exchange(this.roster, peer, channel, 'no receipts')
    if (wasRemoved) this.state.wasRemoved = true
  }
}
