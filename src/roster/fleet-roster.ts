/**
 * The *roster*, the fleet's signed list of machines and maps, in a running daemon, with the operations behind
 * `hearsay fleet`. A *member* holds every map, and a *leaf* only those that a *grant* lets it read or write. The class
 * is idle until `fleet init` or `--join` gives the daemon a roster.
 */
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { PrivateKey } from '@libp2p/interface'
import type { DaemonConfig } from '../config/config.ts'
import { toHex, newNetworkKey, readKeyFile } from '../config/key-file.ts'
import { HearsayError, REMOVED_FROM_FLEET } from '../errors.ts'
import type { Grants } from '../net/map-network.ts'
import type { PeerId } from '../net/transport.ts'
import type {
  Granted,
  Initialised,
  Invited,
  KeyChanged,
  MapChanged,
  NamedPeer,
  Removed,
  RosterAdmin,
  RosterCopy,
  RosterLeaf,
  RosterSummary,
  RosterView,
} from '../api/roster.ts'
import type {
  GrantRequest,
  InviteRequest,
  KeyChangeRequest,
  MapRequest,
  RecoveryKeyRequest,
  RemoveRequest,
  ReviewRequest,
} from '../api/requests.ts'
import { upgradeFormatForRoster } from '../store/data-dir.ts'
import {
  addressesOfRedeemers,
  dialableAddresses,
  isLoopbackOnly,
  withPublicListenFlag,
  chooseTicketAddresses,
} from './tickets/addresses.ts'
import { formatRosterCopy } from './files/files.ts'
import type { RosterState } from './files/files.ts'
import {
  addSelf,
  assertNoPeerHasRoster,
  createRoster,
  noRosterError,
  toNamedPeer,
  withMemberName,
} from './first-records.ts'
import type { RosterFleet, RosterHost } from './host.ts'
import { createInviter } from './inviter.ts'
import { changeAdminKey, setRecoveryKey } from './admin/key-changes.ts'
import { keysViewOf, lossesViewOf, silentMachinesOf, withKeyStanding } from './admin/key-views.ts'
import { RosterMaintainer } from './roster-maintainer.ts'
import { MapAdmin } from './admin/map-admin.ts'
import { CONFIRM_MS } from '../api/limits.ts'
import { RosterNetwork } from './protocol/network.ts'
import type { OpenedRoster } from './opening.ts'
import type { MapStatement } from './records/records.ts'
import { signRemoval, resolveRemovalTarget } from './admin/removal.ts'
import { Refusals } from './admin/refusals.ts'
import { decideLostChanges, dismissedViewOf } from './admin/review.ts'
import { keptOutPeers } from './files/standing.ts'
import type { Admin } from './tickets/tickets.ts'
import type { Roster } from './records/roster.ts'
import { formatTicket } from './tickets/ticket.ts'
import { issueTicket, redeemableTickets } from './tickets/tickets.ts'
import {
  peerRemovalConfirmations,
  invitationOf,
  mapsViewOf,
  summariseRoster,
  mapsToHost,
} from './admin/views.ts'
import type { RemovalConfirmations, MembersView, WantedMap } from './admin/views.ts'

const CONFIRM_POLL_MS = 50

export class FleetRoster implements RosterAdmin {
  readonly network: RosterNetwork
  readonly isLeaf: boolean
  readonly grants: Grants = {
    isLeaf: (peer) => this.#activeRoster()?.membershipOf(peer) === 'leaf',
    accessOf: (leaf, map) => this.#activeRoster()?.maps.accessOf(leaf).get(map),
    mapsOf: (leaf) => this.#activeRoster()?.maps.accessOf(leaf).keys() ?? [],
  }
  readonly #listeners: (() => void)[] = []
  readonly #config: DaemonConfig
  readonly #host: RosterHost
  readonly #maintainer: RosterMaintainer
  readonly #refusals: Refusals
  readonly #mapAdmin = new MapAdmin({
    roster: () => this.#requireRosterState().roster,
    signAndCommit: (plan, prepare) => this.#signAndCommit(plan, prepare),
    createStore: (map) => this.#createStore(map),
  })
  #fleet!: RosterFleet
  #isStopped = false
  #cached: { roster: Roster; revision: number; confirmations: RemovalConfirmations } | undefined
  #held: { roster: Roster | undefined; size: number | undefined; maps: WantedMap[] } | undefined

  constructor({ files, state, config, leafKey }: OpenedRoster, host: RosterHost) {
    this.isLeaf = leafKey !== undefined
    this.#config = config
    this.#host = host
    this.#refusals = new Refusals(host.log)
    this.#maintainer = new RosterMaintainer(files, host.data.identity, state, host.log)
    this.network = new RosterNetwork({
      self: this.#maintainer.self,
      roster: () => this.#activeRoster(),
      addressesFromJoinTickets: () => this.#maintainer.state?.ticketAddresses ?? [],
      wasRemoved: () => this.wasRemoved,
      onRemoved: (member) => this.#noteOwnRemoval(member),
      adopt: (successor) => this.#maintainer.adopt(successor),
      lostChanges: () => this.#maintainer.state?.lostChanges,
      onReport: (changes, reporter) => this.#maintainer.noteReport(changes, reporter),
      onStranger: (id) => this.#refusals.note(this.#activeRoster()!, { kind: 'peer', id }),
      inviter: createInviter(this.#maintainer, {
        onRefused: (id, reason) =>
          this.#refusals.note(this.#activeRoster()!, { kind: 'ticket', id, reason }),
        networkKeyFile: config.networkKey,
        runExclusiveChange: (task) => this.#runExclusiveChange(task),
        fleet: () => this.#fleet,
        log: host.log,
      }),
      log: host.log,
    })
  }

  /** Begins to enforce and spread the roster. The transport must be running. */
  async start(fleet: RosterFleet): Promise<void> {
    this.#fleet = fleet
    const { state, files } = this.#maintainer
    if (this.wasRemoved) this.#host.log.error({ code: 'REMOVED_FROM_FLEET' }, REMOVED_FROM_FLEET)
    if (state?.adopts === true) {
      state.adopts = false
      await this.#maintainer.runExclusively(() => files.write(state))
    }
    await this.#maintainer.start({
      disconnectUnlistedPeers: () => this.#disconnectUnlistedPeers(),
      broadcastUpdates: () => this.network.broadcastUpdates(),
      onRecordsSaved: () => this.#listeners.forEach((listener) => listener()),
      addresses: () => this.#addresses(),
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.network.stop()
    await this.#maintainer.stop()
  }

  get wasRemoved(): boolean {
    return this.#maintainer.state?.wasRemoved === true
  }

  #noteOwnRemoval(member: PeerId): void {
    const { state, files } = this.#maintainer
    if (state === undefined || this.wasRemoved) return
    const { log } = this.#host
    state.wasRemoved = true
    log.error({ code: 'REMOVED_FROM_FLEET', peer: member }, REMOVED_FROM_FLEET)
    this.#maintainer
      .runExclusively(() => files.write(this.#maintainer.state!))
      .catch((err: unknown) => log.warn({ err }, 'the removal was not noted on the disk'))
  }

  /**
   * Whether the peer is refused although the roster lists it, because this daemon knew it as removed before a change of
   * the admin key (A8 report-losses).
   */
  keepsOut(peer: PeerId): boolean {
    const { state } = this.#maintainer
    return state?.keptOut?.includes(peer) === true && keptOutPeers(state).includes(peer)
  }

  /**
   * Whether a leaf has not switched to the roster's admin key yet. `admin` is the fingerprint (`label`) of the key that
   * the leaf used when a member last saw it.
   */
  obeysOldKey({ joined }: RosterLeaf, admin: string | undefined): boolean {
    const { label, lineage } = this.#maintainer.state!.roster
    return !joined || (admin === undefined ? lineage.length > 0 : admin !== label)
  }

  view(): RosterView | undefined {
    const roster = this.#maintainer.state?.roster
    if (roster === undefined) return undefined
    const maps = mapsViewOf(roster)
    const seen = maps.leaves && this.#fleet.leavesSeen?.()
    for (const leaf of maps.leaves ?? []) Object.assign(leaf, seen?.get(leaf.peer))
    return { ...this.#membersView(roster), ...dismissedViewOf(this.#maintainer.state!), ...maps }
  }

  #membersView(roster: Roster): MembersView {
    const { members, removed } = this.#cachedPeerRemovalConfirmations(roster)
    const state = this.#maintainer.state!
    const refused = this.#refusals.list(roster)
    return {
      admin: roster.label,
      isAdmin: !this.isLeaf && this.#maintainer.files.hasAdminKey(roster),
      needsRestart: this.#lacksNetworkKey,
      ...(this.wasRemoved && { wasRemoved: true }),
      ...(this.isLeaf && { isLeaf: true }),
      ...(this.#maintainer.files.hasOldAdminKey(roster) && { hasOldAdminKey: true }),
      ...(refused.length > 0 && { refused }),
      ...lossesViewOf(state, this.network.exchanger.laterKey),
      ...keysViewOf(roster),
      members: withKeyStanding(roster, members),
      invited: redeemableTickets(roster, Date.now()).map(invitationOf),
      removed,
    }
  }

  /** Calls `listener` whenever new records are on disk. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  get hasMapsOrLeaves(): boolean {
    return this.#activeRoster()?.maps.isUsed === true
  }

  /**
   * The maps that this daemon must hold. The same array is returned until the roster changes. A leaf holds `default`
   * only if it has a grant for that map.
   */
  maps(): readonly WantedMap[] {
    const roster = this.#activeRoster()
    if (
      this.#held === undefined ||
      this.#held.roster !== roster ||
      this.#held.size !== roster?.size
    ) {
      const maps = mapsToHost(
        roster && this.#maintainer.state,
        this.isLeaf ? this.#maintainer.self : undefined,
      )
      this.#held = { roster, size: roster?.size, maps }
    }
    return this.#held.maps
  }

  droppedMaps(): ReadonlySet<string> {
    return this.#activeRoster()?.maps.droppedMaps ?? new Set()
  }

  /** The name of the map that was created for this leaf alone, if there is one. */
  mapOwnedByThisLeaf(): string | undefined {
    const leaf = this.#activeRoster()?.maps.leaf(this.#maintainer.self)
    return leaf?.ownMap === true ? leaf.name : undefined
  }

  /** The peers of a map: the members, and the leaves that may write it. */
  membersAndWritersOf(map: string): NamedPeer[] {
    return [...this.listedMembers(), ...(this.#activeRoster()?.maps.writersOf(map) ?? [])]
  }

  leaves(): RosterLeaf[] {
    return this.#activeRoster()?.maps.leafNodes() ?? []
  }

  /** The leaves that may read or write a map. */
  leafNodesWithAccessTo(map: string): NamedPeer[] {
    const table = this.#activeRoster()?.maps
    return (table?.leafNodes() ?? [])
      .filter(({ peer }) => table?.accessOf(peer).has(map))
      .map(({ peer, name }) => ({ peer, name }))
  }

  /** Throws NOT_A_MEMBER on a leaf. */
  assertMember(): void {
    if (this.isLeaf) throw this.notAMemberError()
  }

  notAMemberError(): HearsayError {
    const message = 'this daemon is a leaf, and cannot administer the fleet: run this on a member'
    return new HearsayError('NOT_A_MEMBER', message)
  }

  listedMembers(): NamedPeer[] {
    return this.#activeRoster()?.members() ?? []
  }

  isListedMember(peer: PeerId): boolean {
    return this.#activeRoster()?.membershipOf(peer) === 'member'
  }

  summary(): RosterSummary | undefined {
    const roster = this.#maintainer.state?.roster
    if (roster === undefined) return undefined
    const others = this.network.peersWithOtherRoster()
    const summary = summariseRoster(roster, this.#membersView(roster), others)
    return { ...summary, ...silentMachinesOf(roster, this.#fleet) }
  }

  peerWithRoster(): NamedPeer | undefined {
    const peer = this.network.peerAdvertisingRoster()
    // `#fleet` may be unset, because the transport begins to listen a moment before `start`.
    if (peer === undefined || this.#maintainer.state || !this.#fleet) return undefined
    return withMemberName(peer, this.#fleet.members)
  }

  requireView(): RosterView {
    const view = this.view()
    if (view === undefined) throw noRosterError(this.peerWithRoster(), this.#config.name)
    return view
  }

  init({ newKey = false } = {}): Promise<Initialised> {
    return this.#runExclusiveChange(async () => {
      const { state: before, files, self } = this.#maintainer
      let keptAdminKey = false
      if (before === undefined || newKey) {
        const kept = newKey ? undefined : await files.findAdminKey()
        if (!newKey && kept === undefined)
          await assertNoPeerHasRoster(this.network, this.#fleet.members, this.#config.name)
        await this.#createRoster(before, kept)
        keptAdminKey = kept !== undefined
      } else if (
        before.roster.membershipOf(self) === 'unlisted' &&
        files.hasAdminKey(before.roster)
      ) {
        await this.#addSelfToRoster(before)
        keptAdminKey = true
      } else if (!this.#lacksNetworkKey) {
        const message = 'this fleet has a roster already; "hearsay fleet status" shows it'
        throw new HearsayError('ROSTER_EXISTS', message)
      }
      await this.#fleet.applied?.()
      const isReady = !this.#lacksNetworkKey && !isLoopbackOnly(this.#config)
      return {
        ...this.view()!,
        adminKeyFile: files.adminKey,
        ...(keptAdminKey ? { keptAdminKey } : {}),
        ...(isReady ? {} : { restartWith: withPublicListenFlag(this.#host.commandLine ?? []) }),
      }
    })
  }

  setRecoveryKey({ publicKey }: RecoveryKeyRequest): Promise<RosterView> {
    return this.#runExclusiveChange(async () => {
      this.#requireRosterState()
      await setRecoveryKey(this.#maintainer, publicKey)
      const view = this.requireView()
      this.#host.log.info({ recoveryKey: view.recoveryKey }, 'roster changed')
      return view
    })
  }

  changeKey(request: KeyChangeRequest = {}): Promise<KeyChanged> {
    return this.#runExclusiveChange(async () => {
      const before = this.#requireRosterState().roster.label
      const self = this.#selfAsNamedPeer()
      const changed = await changeAdminKey(
        this.#maintainer,
        this.#fleet,
        self,
        request,
        this.network.exchanger.shownRecoveryKeys,
      )
      const { admin } = changed
      if (admin !== undefined) this.#host.log.info({ admin, before }, 'admin key changed')
      return changed
    })
  }

  review(request: ReviewRequest): Promise<RosterView> {
    return this.#runExclusiveChange(async () => {
      const state = this.#requireRosterState()
      const reviewer = { ...(await this.#admin()), createMap: this.#createStore }
      try {
        await decideLostChanges(state, reviewer, request, Date.now())
      } finally {
        await this.#maintainer.applyAndSave()
      }
      await this.#fleet.applied?.()
      this.#host.log.info(request, 'roster changed')
      return this.requireView()
    })
  }

  async #admin(): Promise<Admin> {
    return { peer: this.#maintainer.self, key: await this.#maintainer.adminKey() }
  }

  readonly #createStore = async (map: string): Promise<void> => this.#fleet.createMap?.(map)

  copy(): RosterCopy {
    this.assertMember()
    const { state, files } = this.#maintainer
    if (state === undefined) throw noRosterError(this.peerWithRoster(), this.#config.name)
    const networkKeyFile = path.resolve(this.#config.networkKey ?? files.networkKey)
    return { roster: formatRosterCopy(state), networkKeyFile }
  }

  invite(request: InviteRequest): Promise<Invited> {
    return this.#runExclusiveChange(async () => {
      const state = this.#requireRosterState()
      const { roster } = state
      const admin = await this.#admin()
      const redeemers = (request.uses ?? 1) > 1 ? this.network.memberAddresses() : []
      const others = redeemers.flatMap((one) => (one.peer === admin.peer ? [] : [one.addresses]))
      const usual = addressesOfRedeemers(this.#addresses(), others)
      const addresses = chooseTicketAddresses(request.addresses ?? [], usual)
      const cluster = toHex(readKeyFile(this.#config.networkKey!).clusterId)
      const issued = await (request.refused === undefined
        ? issueTicket(state, admin, request, Date.now())
        : this.#refusals.admit(state, { ...admin, createMap: this.#createStore }, request))
      await this.#maintainer.applyAndSave()
      const invitation = invitationOf(issued)
      const { name, usesLeft, ...more } = invitation
      this.#host.log.info({ invited: name, uses: usesLeft, ...more }, 'ticket made')
      const ticket = formatTicket({
        id: issued.ticket,
        secret: issued.secret,
        cluster,
        admin: roster.label,
        peer: this.#maintainer.self,
        addresses,
        ...(roster.maps.isUsed && { role: request.leaf === true ? 'leaf' : 'member' }),
      })
      return { ticket, ...invitation, addresses }
    })
  }

  grant(request: GrantRequest): Promise<Granted> {
    return this.#mapAdmin.grant(request)
  }

  createMap(request: MapRequest): Promise<MapChanged> {
    return this.#mapAdmin.createMap(request)
  }

  dropMap(name: string): Promise<MapChanged> {
    return this.#mapAdmin.dropMap(name)
  }

  resyncMap(name: string): Promise<MapChanged> {
    return this.#mapAdmin.resyncMap(name)
  }

  #signAndCommit(
    plan: (roster: Roster) => MapStatement[],
    prepare?: () => Promise<void>,
  ): Promise<boolean> {
    return this.#runExclusiveChange(async () => {
      const { roster } = this.#requireRosterState()
      const key = await this.#maintainer.adminKey()
      const statements = plan(roster)
      await prepare?.()
      for (const statement of statements) await roster.append(key, statement)
      await this.#maintainer.applyAndSave()
      await this.#fleet.applied?.()
      for (const record of statements) this.#host.log.info({ record }, 'roster changed')
      return statements.length > 0
    })
  }

  async remove(peerRemoval: RemoveRequest): Promise<Removed> {
    const { timeoutMs = CONFIRM_MS.usual } = peerRemoval
    const result = await this.#runExclusiveChange(() => this.#signAndSaveRemoval(peerRemoval))
    this.#fleet.members.refresh?.()
    const peer = result.removed?.peer ?? ''
    for (const until = performance.now() + timeoutMs; ; await sleep(CONFIRM_POLL_MS)) {
      const { roster } = this.#requireRosterState()
      const unconfirmed = this.#cachedPeerRemovalConfirmations(roster).missingFor(peer)
      const isOver = unconfirmed.length === 0 || performance.now() >= until || this.#isStopped
      if (isOver) return { ...result, unconfirmed }
    }
  }

  async #signAndSaveRemoval(request: RemoveRequest): Promise<Omit<Removed, 'unconfirmed'>> {
    const state = this.#requireRosterState()
    const { roster } = state
    const admin = await this.#admin()
    const target = resolveRemovalTarget(
      roster,
      this.#cachedPeerRemovalConfirmations(roster).removed,
      request,
      Date.now(),
    )
    const result = await signRemoval(state, admin, target, request, Date.now())
    await this.#maintainer.applyAndSave()
    this.#host.log.info({ ...result, removed: target.member }, 'roster changed')
    return result
  }

  /** Makes a roster with the admin key `kept`, or with a new one. */
  async #createRoster(
    before: RosterState | undefined,
    kept: PrivateKey | undefined,
  ): Promise<void> {
    const state = await createRoster(this.#maintainer.files, {
      self: this.#selfAsNamedPeer(),
      adminKey: kept,
      networkKey: this.#lacksNetworkKey ? newNetworkKey() : undefined,
      before,
      knownMembers: this.#fleet.members.all(),
      restoredMaps: await this.#fleet.restoredMaps?.(),
    })
    const { roster } = state
    await this.#maintainer.replaceRoster(state)
    await upgradeFormatForRoster(this.#host.data.path, roster.maps.isUsed)
    await this.network.registerProtocol()
    this.#host.log.info({ admin: roster.label, members: roster.members().length }, 'roster made')
  }

  /** Adds this daemon to a roster that was restored from another machine's backup, and takes over that machine's open invitations. */
  async #addSelfToRoster(state: RosterState): Promise<void> {
    const { roster } = state
    const maps = await this.#fleet.restoredMaps?.()
    const tickets = await addSelf(
      state,
      this.#selfAsNamedPeer(),
      await this.#maintainer.adminKey(),
      maps,
    )
    await this.#maintainer.applyAndSave()
    this.#host.log.info({ admin: roster.label, tickets }, 'this daemon was added to its roster')
  }

  #selfAsNamedPeer(): NamedPeer {
    return toNamedPeer(this.#maintainer.self, this.#config.name)
  }

  #disconnectUnlistedPeers(): void {
    if (this.#activeRoster() === undefined) return
    const hungUp = this.#fleet.transport.disconnectDisallowedPeers()
    if (hungUp.length > 0)
      this.#host.log.info({ hungUp }, 'peers are not on the roster; disconnected')
  }

  #runExclusiveChange<T>(task: () => Promise<T>): Promise<T> {
    return this.#maintainer.runExclusively(() => {
      if (this.#isStopped) throw new HearsayError('STOPPING', 'the daemon is stopping')
      this.assertMember()
      return task()
    })
  }

  /** Whether the daemon runs without a network key. A key that `fleet init` creates takes effect only at a restart. */
  get #lacksNetworkKey(): boolean {
    return this.#config.networkKey === undefined && !this.isLeaf
  }

  #activeRoster(): Roster | undefined {
    return this.#lacksNetworkKey ? undefined : this.#maintainer.state?.roster
  }

  #requireRosterState(): RosterState {
    const { state } = this.#maintainer
    if (state === undefined) throw noRosterError(this.peerWithRoster(), this.#config.name)
    if (!this.#lacksNetworkKey) return state
    const mustRestart =
      'the daemon must be restarted first: "hearsay fleet init" prints the command again'
    throw new HearsayError('NO_ROSTER', mustRestart)
  }

  #cachedPeerRemovalConfirmations(roster: Roster): RemovalConfirmations {
    const { revision } = roster
    if (this.#cached?.roster !== roster || this.#cached.revision !== revision) {
      this.#cached = { roster, revision, confirmations: peerRemovalConfirmations(roster) }
    }
    return this.#cached.confirmations
  }

  #addresses(): string[] {
    return dialableAddresses(this.#fleet.transport.addresses())
  }
}
