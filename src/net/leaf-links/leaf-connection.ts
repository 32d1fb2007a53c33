/** The connection of one leaf, at its member. It carries no channel until the member starts serving the leaf. */
import type { MessageStream } from '@libp2p/interface'
import { ChannelLink } from '../channels/channel-link.ts'
import type { Channels } from '../channels/channels.ts'
import type { MemberImpairment } from '../channels/messages.ts'
import { setPauseAwareTimeout } from '../deadlines.ts'
import type { LeafRosterPort, RosterReceiver } from '../roster-port.ts'
import { createTransportCounters } from '../transport.ts'
import type { Neighbour, PeerId } from '../transport.ts'
import type { Libp2pTransportTuning } from '../tuning.ts'
import type { LeafLink, LeafObserver, ReportSession } from '../leaf-observer.ts'
import { protocolViolationError } from '../../errors.ts'

/** A few round trips on a bad link. A leaf whose earlier connection is half-open waits this long. */
const PING_MS = 3_000
const REPORT_BYTES_MAX = 16 * 1024
/** Each map counts its own messages, so nobody reads these. */
const LINK_COUNTERS = createTransportCounters()

export interface LeafConnectionHost {
  channels: Channels
  roster: LeafRosterPort
  observer: LeafObserver | undefined
  tuning: Libp2pTransportTuning
  down(connection: LeafConnection, reason: string, isViolation: boolean): void
}

export class LeafConnection implements LeafLink {
  readonly link: ChannelLink
  run: LeafLink['run']
  readonly #host: LeafConnectionHost
  readonly #stream: MessageStream
  #roster: RosterReceiver | undefined
  #reports: ReportSession | undefined
  /** The report that has arrived before `startServingLeaf`. */
  #earlyReport: Uint8Array | undefined
  #impairment: MemberImpairment | undefined
  #wake: () => void = () => undefined

  constructor(host: LeafConnectionHost, peer: PeerId, address: string, stream: MessageStream) {
    this.#host = host
    this.#stream = stream
    this.link = new ChannelLink(host.channels, {
      peer,
      address,
      direction: 'inbound',
      stream,
      leads: true,
      isPeerLeaf: true,
      tuning: host.tuning,
      counters: LINK_COUNTERS,
      roster: (bytes) => {
        if (this.#roster === undefined)
          throw protocolViolationError('a roster message that was not asked for')
        this.#roster.receive(bytes)
      },
      report: (bytes) => {
        if (bytes.byteLength > REPORT_BYTES_MAX)
          throw protocolViolationError('a report that is too large')
        if (this.#reports === undefined) this.#earlyReport = bytes
        else this.#reports.receive(bytes)
      },
      run: ({ id, upMs }) => {
        this.run ??= { id: Buffer.from(id).toString('hex'), startedAt: Date.now() - upMs }
        this.#wake()
      },
      down: (reason, isViolation) => {
        host.channels.remove(this.link)
        this.#roster?.close()
        this.#reports?.close()
        this.#wake()
        host.down(this, reason, isViolation)
      },
    })
  }

  get neighbour(): Neighbour {
    return this.link.neighbour
  }

  /** Begins to serve the leaf. An earlier connection with it must have ended. */
  startServingLeaf(impairment: MemberImpairment | undefined): void {
    const { channels, roster, observer } = this.#host
    const { link } = this
    this.#roster = roster.serveLeafLink(link.peer, {
      stream: this.#stream,
      send: (bytes) => link.sendRoster(bytes),
      end: (reason) => link.end(reason),
    })
    this.#reports = observer?.onLeafConnected(this)
    if (this.#earlyReport !== undefined) this.#reports?.receive(this.#earlyReport)
    this.#earlyReport = undefined
    this.#impairment = impairment
    link.sendStatus({ impairment })
    if (link.isUp) channels.add(link)
  }

  reportMemberHealthProblem(impairment: MemberImpairment | undefined): void {
    if (impairment !== this.#impairment) this.link.sendStatus({ impairment })
    this.#impairment = impairment
  }

  ping(): Promise<boolean> {
    return this.link.ping(this.#pingMs)
  }

  /** Resolves when the leaf has named its process, or has had the time for that. */
  async awaitProcessInfo(): Promise<void> {
    if (this.run === undefined) await this.#awaitProcessInfoOrClose()
  }

  /** The leaf hangs up when it has read the status. A reset from this side could destroy that. */
  async evictAsDuplicate(): Promise<void> {
    this.link.sendStatus({ impairment: 'cut-off', isDuplicate: true })
    await this.#awaitProcessInfoOrClose()
    this.link.end('another process has its identity')
  }

  get #pingMs(): number {
    return Math.min(PING_MS, this.#host.tuning.addressDialTimeoutMs / 4)
  }

  async #awaitProcessInfoOrClose(): Promise<void> {
    if (!this.link.isUp) return
    let cancel = (): void => undefined
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      cancel = setPauseAwareTimeout(this.#pingMs, resolve)
    })
    cancel()
  }
}
