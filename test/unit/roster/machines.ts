/** Rosters that meet in memory, with the real records, tickets and exchange. */
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { InviteRequest } from '../../../src/api/requests.ts'
import { RosterExchanger, stateAfterAdoption } from '../../../src/roster/protocol/adoption.ts'
import type { Channel } from '../../../src/roster/protocol/channel.ts'
import { exchangeRoster } from '../../../src/roster/protocol/exchange.ts'
import type { RosterState } from '../../../src/roster/files/files.ts'
import { withReport } from '../../../src/roster/records/lost-changes.ts'
import { Roster } from '../../../src/roster/records/roster.ts'
import { sign } from '../../../src/roster/records/signed.ts'
import type { Signed } from '../../../src/roster/records/signed.ts'
import { issueTicket, admitPeerWithTicket } from '../../../src/roster/tickets/tickets.ts'

export class Machine {
  readonly peer: string
  state: RosterState
  readonly identity: PrivateKey
  admin: PrivateKey
  /** The maps for which it has made a store. */
  readonly created: string[] = []

  readonly exchanger: RosterExchanger

  private constructor(identity: PrivateKey, admin: PrivateKey) {
    this.identity = identity
    this.admin = admin
    this.peer = peerIdFromPrivateKey(identity).toString()
    this.exchanger = new RosterExchanger({
      self: this.peer,
      roster: () => this.roster,
      adopt: (successor) =>
        void (this.state = stateAfterAdoption(this.state, successor, this.peer)),
      lostChanges: () => this.state.lostChanges,
      onReport: (changes, reporter) =>
        void (this.state.lostChanges =
          withReport(this.state, changes, reporter) ?? this.state.lostChanges),
      wasRemoved: () => this.state.wasRemoved === true,
      onStranger: () => undefined,
    })
    const roster = new Roster(admin.publicKey)
    this.state = { roster, adopts: false, joinedWith: [], secrets: new Map() }
  }

  static async found(): Promise<Machine> {
    const first = new Machine(await generateKeyPair('Ed25519'), await generateKeyPair('Ed25519'))
    await first.roster.append(first.admin, { type: 'member', peer: first.peer, name: 'first' })
    return first
  }

  get roster(): Roster {
    return this.state.roster
  }

  get proof(): Signed | undefined {
    return this.roster.membershipRecordOf(this.peer)
  }

  /** Knows the admin public key, and is on no roster. */
  async outsider(): Promise<Machine> {
    return new Machine(await generateKeyPair('Ed25519'), this.admin)
  }

  async ticket(name: string, more: Omit<InviteRequest, 'name'> = {}): Promise<string> {
    return (
      await issueTicket(this.state, { peer: this.peer, key: this.admin }, { name, ...more }, 0)
    ).ticket
  }

  async redeem(ticket: string, other: Machine, now = 0): Promise<Machine> {
    const host = {
      adminKey: () => Promise.resolve(this.admin),
      createMap: (name: string) => Promise.resolve(void this.created.push(name)),
    }
    await admitPeerWithTicket(this.roster, host, { ticket, peer: other.peer }, now)
    await meet(this, other)
    return other
  }

  async add(name: string, more: Omit<InviteRequest, 'name'> = {}): Promise<Machine> {
    return this.redeem(await this.ticket(name, more), await this.outsider())
  }

  remove({ peer }: Machine): Promise<void> {
    const name = this.roster.nameOf(peer)!
    return this.roster.append(this.admin, { type: 'remove', peer, name, at: 0 })
  }

  async confirm(): Promise<void> {
    const { roster, peer } = this
    const saved = { removals: roster.removals.size, latest: roster.headsOfRemovalRecords() }
    const body = { peer, ...saved, addresses: [], version: 1 }
    await roster.mergeRemovalReceipt(await sign(this.identity, 'receipt', body))
  }

  admits({ peer }: Machine): boolean {
    return this.roster.membershipOf(peer) === 'member'
  }

  names(): string[] {
    return this.roster
      .members()
      .map(({ name }) => name)
      .sort()
  }
}

export class MemoryChannel implements Channel {
  readonly sent: Buffer[] = []
  other!: MemoryChannel
  /** The link breaks when this many messages were read. */
  breaksAfter = Infinity
  #read = 0
  #wake: (() => void) | undefined

  send(message: object): void {
    this.sent.push(Buffer.from(JSON.stringify(message)))
    this.other.#wake?.()
  }

  async receive(): Promise<Uint8Array> {
    if (this.#read >= this.breaksAfter) throw new Error('the link broke')
    while (this.#read === this.other.sent.length) {
      await new Promise<void>((resolve) => (this.#wake = resolve))
    }
    return this.other.sent[this.#read++]!
  }
}

/** Returns what each has sent. */
export async function meet(a: Machine, b: Machine, breaksAfter = Infinity): Promise<Buffer[][]> {
  const [ofA, ofB] = [new MemoryChannel(), new MemoryChannel()]
  Object.assign(ofA, { other: ofB, breaksAfter })
  Object.assign(ofB, { other: ofA, breaksAfter })
  const sides = [
    exchangeRoster(a.roster, b.peer, ofA, 0, a.proof),
    exchangeRoster(b.roster, a.peer, ofB, 0, b.proof),
  ]
  await (breaksAfter === Infinity ? Promise.all(sides) : Promise.allSettled(sides))
  return [ofA.sent, ofB.sent]
}
