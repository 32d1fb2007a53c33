/** The links on which members exchange what they know of leaves. */
import type { ReportSession } from '../../net/leaf-observer.ts'
import type { PeerId } from '../../net/transport.ts'
import type { LeafStatusRecords } from './leaf-records.ts'
import { decode, encode, MemberMessage } from './messages.ts'

/** For each link in one second, about 100 kB: reports share the control lane with all maps. */
const RECORDS_PER_MESSAGE = 256

interface MemberLink {
  send(bytes: Uint8Array): boolean
  /** The revision of the records up to which it has been sent all; undefined before the first message. */
  sentUpTo: number | undefined
  /** Whether it has sent a message. */
  isResponsive: boolean
}

export class MemberLinks {
  readonly #links = new Map<PeerId, MemberLink>()
  readonly #receive: (from: PeerId, message: MemberMessage) => void

  constructor(receive: (from: PeerId, message: MemberMessage) => void) {
    this.#receive = receive
  }

  onConnected(member: PeerId, send: MemberLink['send']): ReportSession {
    const link: MemberLink = { send, sentUpTo: undefined, isResponsive: false }
    this.#links.set(member, link)
    return {
      receive: (bytes) => {
        link.isResponsive = true
        const message = decode(MemberMessage, bytes)
        if (message !== undefined) this.#receive(member, message)
      },
      close: () => {
        if (this.#links.get(member) === link) this.#links.delete(member)
      },
    }
  }

  /** The linked members that answer requests. */
  responsiveMembers(): PeerId[] {
    return [...this.#links].flatMap(([member, { isResponsive }]) => (isResponsive ? [member] : []))
  }

  send(member: PeerId, message: MemberMessage): boolean {
    return this.#links.get(member)?.send(encode(message)) === true
  }

  /** Sends each member the next records that it has not been sent. So they also cross a relay. */
  broadcastChangedRecords(records: LeafStatusRecords): void {
    for (const link of this.#links.values()) {
      const batch = records.changedAfter(link.sentUpTo ?? 0).slice(0, RECORDS_PER_MESSAGE)
      if (batch.length === 0 && link.sentUpTo !== undefined) continue
      if (link.send(encode({ type: 'records', records: batch.map(({ record }) => record) })))
        link.sentUpTo = batch.at(-1)?.revision ?? 0
    }
  }
}
