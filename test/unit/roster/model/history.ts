/**
 * A history of one fleet. Daemons meet only when a step says so, which gives every partition and every offline leaf. The
 * operator types on any machine that has the key, also on one that was replaced.
 */
import assert from 'node:assert/strict'
import type { PrivateKey } from '@libp2p/interface'
import type { InviteRequest } from '../../../../src/api/requests.ts'
import type { LostChangeView, NamedPeer } from '../../../../src/api/roster.ts'
import { HearsayError } from '../../../../src/errors.ts'
import type { RosterState } from '../../../../src/roster/files/files.ts'
import { certify } from '../../../../src/roster/records/lineage.ts'
import type { Lineage } from '../../../../src/roster/records/lineage.ts'
import { statementsToGrantAccess } from '../../../../src/roster/records/map-changes.ts'
import { formatLineage, formatRecoveryKey } from '../../../../src/roster/files/private-key-file.ts'
import { prepareRecovery } from '../../../../src/roster/admin/recovery.ts'
import { resolveRemovalTarget, signRemoval } from '../../../../src/roster/admin/removal.ts'
import { Roster } from '../../../../src/roster/records/roster.ts'
import { keyToText } from '../../../../src/roster/records/signed.ts'
import {
  planRecoveryOf,
  takeOverByRecovery,
  takeOverWithKey,
  takeOverWithLaterKey,
} from '../../../../src/roster/admin/take-over.ts'
import { issueTicket, redeemableTickets } from '../../../../src/roster/tickets/tickets.ts'
import { newKey } from './cheap-keys.ts'
import { copyOf, ModelDaemon, newPeerId } from './daemon.ts'
import * as facts from './facts.ts'
import type { Fact } from './facts.ts'
import type { Script } from './script.ts'

const YEAR_MS = 365 * 86_400_000
const DAEMONS_MAX = 8

/** Further steps and checks, which `lost-hub.ts` has. */
interface Extension {
  steps: Record<string, () => Promise<unknown>>
  checkWrites(): void
  beforeAccepting(on: ModelDaemon, id: string): Promise<void>
}

/** What a step can choose. A scenario refers to a machine or a ticket by its name. */
type Option = string | number | { peer: string } | { name: string }

interface Ticket {
  id: string
  name: string
  secret: string
  request: InviteRequest
  isRevoked: boolean
  /** The peers that have used it after its revocation. */
  strangers: Set<string>
}

/** A key that the operator or the thief has made. */
interface Change {
  key: PrivateKey
  lineage: Lineage
  by: ModelDaemon
  isRecovery: boolean
}

const latestRecordOf = (roster: Roster): string => roster.recordsMissingFrom([]).at(-1)!.hash

export class History {
  readonly log: string[] = []
  /** The running daemons. */
  daemons: ModelDaemon[] = []
  facts: Fact[] = []
  readonly thieves = new Set<string>()
  readonly tickets: Ticket[] = []
  /** The peers that the operator, and those that the thief has removed. */
  readonly removed = { byOperator: new Set<string>(), byThief: new Set<string>() }
  /** The patterns whose grant the operator has undone. */
  readonly undone = new Set<string>()
  /** The maps that anybody has dropped. */
  readonly dropped = new Set<string>()
  recoveryFile: string | undefined
  readonly #regranted = new Set<string>()
  readonly #idleMeetings = new Set<string>()
  readonly script: Script
  /** By peer id, the name of each machine in a scenario. */
  readonly #labels = new Map<string, string>()
  /** By the label of the key. */
  readonly #changes = new Map<string, Change>()
  readonly backups: { state: RosterState; of: NamedPeer }[] = []
  readonly #clockErrors = new Map<ModelDaemon, number>()
  readonly #extension: Extension
  #time = 50 * YEAR_MS
  #names = 0

  readonly steps = {
    found: () => this.#found(),
    makeRecoveryKey: () => this.#makeRecoveryKey(),
    meet: () => this.#meetAny(),
    invite: () => this.asOperator((on) => this.invite(on)),
    join: () => this.#join(),
    withdraw: () => this.asOperator((on) => this.#withdraw(on)),
    give: () => this.asOperator((on) => this.#give(on)),
    changeKey: () => this.asOperator((on) => this.changeKey(on)),
    backUp: () => this.asOperator((on) => this.backUp(on)),
    shareKey: () => this.#shareKey(),
    restore: () => this.restore(),
    recover: () => this.#recoverAnywhere(),
    steal: () => this.#steal(),
    setClock: () => this.#setClock(),
    review: () => this.asOperator((on) => this.review(on)),
  }

  constructor(script: Script, extend: (history: History) => Extension) {
    this.script = script
    this.#extension = extend(this)
  }

  get isFull(): boolean {
    return this.daemons.length >= DAEMONS_MAX
  }

  async perform(step: string): Promise<void> {
    const steps: Extension['steps'] = { ...this.steps, ...this.#extension.steps }
    assert.ok(step in steps, `there is no step "${step}"`)
    this.#time += 1000
    await steps[step]!()
    this.observe()
    if (this.script.scenario.isCalm === true)
      for (const one of this.daemons) this.#assertNoFalseAlarm(one)
  }

  /** A removed machine may tell a member of its removal before the record arrives. That member does admit it, so the alarm is true. */
  #assertNoFalseAlarm(on: ModelDaemon): void {
    const isTrue = ({ kind, peer }: LostChangeView): boolean =>
      kind === 'removal' &&
      on.roster.lists(peer!) &&
      this.daemons.some((one) => one.peer === peer && one.state.wasRemoved === true) &&
      this.removed.byOperator.has(peer!)
    assert.deepEqual(
      on.lostChanges().filter((one) => !isTrue(one)),
      [],
      'a false alarm',
    )
  }

  observe(): void {
    this.#extension.checkWrites()
    for (const fact of this.facts)
      for (const one of this.daemons)
        if (!fact.knownBy.has(one) && fact.isKnownIn(one.roster)) fact.knownBy.add(one)
  }

  isStranger(peer: string): boolean {
    return this.thieves.has(peer) || this.tickets.some(({ strangers }) => strangers.has(peer))
  }

  /** Whether the operator wants the machine in the fleet. */
  isWanted(peer: string): boolean {
    return !this.isStranger(peer) && !this.removed.byOperator.has(peer)
  }

  now(on?: ModelDaemon): number {
    return this.#time + ((on && this.#clockErrors.get(on)) ?? 0)
  }

  async meet(a: ModelDaemon, b: ModelDaemon): Promise<void> {
    const refuses = (one: ModelDaemon, { peer }: ModelDaemon): boolean =>
      one.roster.membershipOf(peer) === 'removed'
    if (a === b || (a.isLeaf && b.isLeaf) || (refuses(a, b) && refuses(b, a))) return
    // A meeting that has changed nothing would change nothing again.
    const before = [a.version, b.version].sort().join()
    if (this.#idleMeetings.has(before)) return
    await a.meet(b)
    if (before === [a.version, b.version].sort().join()) this.#idleMeetings.add(before)
    this.observe()
  }

  /** Copies the file of the key that a daemon obeys to it, unless only the thief has that. */
  giveKey(to: ModelDaemon): void {
    const { key, by } = this.#changes.get(to.roster.label)!
    if (!this.thieves.has(by.peer)) to.key = key
  }

  async changeKey(on: ModelDaemon, recoveryKey?: string): Promise<void> {
    const without = [...this.thieves].filter(
      (peer) => recoveryKey && facts.isListed(on.roster, peer),
    )
    await on.changeKey(this.now(on), recoveryKey, without)
    this.noteKey(on, recoveryKey === undefined ? 'a planned change' : 'a recovery')
  }

  /** The operator accepts what he has signed himself, and dismisses the rest. */
  async review(on: ModelDaemon): Promise<void> {
    const all = on.lostChanges()
    const isOwn = ({ kind, peer, name, text }: (typeof all)[number]): boolean => {
      if (peer === on.peer) return false
      if (kind === 'machine') return this.isWanted(peer!)
      if (kind === 'removal' || kind === 'lateJoin') return !this.isWanted(peer!)
      if (kind === 'drop')
        return this.facts.some((one) => one.kind === kind && one.subject === name)
      return kind === 'ungrant' || !text.includes('thief')
    }
    // A machine is decided after its removal, and after a map of its name.
    for (const isLast of [false, true]) {
      for (const change of all.filter(({ kind }) => isLast === ['machine', 'map'].includes(kind))) {
        if (!on.lostChanges().some(({ id }) => id === change.id)) continue
        // Two restored hubs may have redeemed one ticket, and only one leaf can have its name.
        if (
          change.kind === 'machine' &&
          on.roster.maps.leafNodes().some(({ name }) => name === change.name)
        )
          this.removed.byOperator.add(change.peer!)
        const decision = isOwn(change) ? 'accept' : 'dismiss'
        this.log.push(`${on.name}: ${decision} ${change.text}`)
        const decide = () => on.review({ [decision]: [change.id] }, this.now(on))
        if (decision === 'accept') await this.#extension.beforeAccepting(on, change.id)
        if (change.peer !== on.peer) await decide()
        else await this.#dismissOwnRemoval(on, decide)
      }
    }
  }

  /** The operator renews every ticket that the roster lacks and has not ended, also those that he has once revoked. */
  async renewLostTickets(on: ModelDaemon): Promise<void> {
    for (const ticket of this.tickets) {
      const state = on.roster.tickets.get(ticket.id)
      if (state && (state.invite || on.roster.isRevoked(state) || state.usedBy.size > 0)) continue
      if (on.roster.maps.droppedMaps.has(ticket.name)) continue
      this.log.push(`${on.name}: renew ${ticket.name}`)
      await on.renew(ticket, ticket.request, this.now(on))
      assert.equal(
        on.state.secrets.get(ticket.id),
        ticket.secret,
        'A13: renewed with another secret',
      )
    }
  }

  /** Only the sole member, or a daemon whose key a recovery has made, may void its own removal. That is then the operator's decision. */
  async #dismissOwnRemoval(on: ModelDaemon, dismiss: () => Promise<void>): Promise<void> {
    if (on.roster.members().length > 1 && !this.#changes.get(on.roster.label)!.isRecovery)
      return assert.rejects(dismiss, HearsayError, `A16: ${on.name} voids its own removal`)
    await dismiss()
    this.#forget('removal', on.peer)
  }

  /** Replaces the member that made a backup, with one of the keys that the operator has. The old one may go on running. */
  async restore(chosen = this.anyBackup()): Promise<ModelDaemon> {
    const { state: saved, of: old } = chosen
    const backup = copyOf(saved)
    const handover = { old, self: newPeerId(), now: this.now() }
    const own = [...this.#changes.values()].filter(({ by }) => !this.thieves.has(by.peer))
    const later = own.filter(({ lineage }) => lineage.outranks(backup.roster.lineage)).at(-1)
    let key = own.find((one) => one.key.publicKey.equals(backup.roster.admin))?.key
    let state: RosterState
    const how = this.pick('with', ['itsKey', 'laterKey', 'recovery'])
    const isRecovery = how === 'recovery' || (how === 'itsKey' ? key : later) === undefined
    if (isRecovery) {
      const recovery = await prepareRecovery(backup.roster, this.recoveryFile!)
      const thieves = [...this.thieves].filter((peer) => facts.isListed(backup.roster, peer))
      const plan = planRecoveryOf(backup, thieves, handover)
      const now = handover.now + this.pick('years', [0, 0, -20, 20]) * YEAR_MS
      state = await takeOverByRecovery(backup, plan, recovery, (key = newKey()), now)
    } else if (how === 'itsKey') state = await takeOverWithKey(backup, key!, handover)
    else state = await takeOverWithLaterKey(backup, (key = later!.key), later!.lineage, handover)
    const isLost = this.script.chance('lost', 0.6)
    if (isLost) this.daemons = this.daemons.filter(({ peer }) => peer !== old.peer)
    const hub = this.#add(handover.self, old.name, state)
    hub.key = key
    this.log.push(
      `${old.name} ${old.peer.slice(-4)} is ${isLost ? 'lost' : 'running'}, and restored as ${hub.peer.slice(-4)} on ${state.roster.label} with ${isRecovery ? 'recovery' : how}`,
    )
    if (isRecovery) this.noteKey(hub, 'a recovery')
    this.noteRemoval(old.peer)
    this.observe()
    return hub
  }

  async #found(): Promise<void> {
    const [key, peer] = [newKey(), newPeerId()]
    const roster = new Roster(key.publicKey)
    await roster.append(key, { type: 'member', peer, name: 'hub' })
    const hub = this.#add(peer, 'hub', copyOf({ roster }))
    hub.key = key
    this.noteKey(hub, 'the first key')
    for (let count = this.pick('joins', [1, 2, 3]); count > 0; count--) {
      await this.invite(hub)
      await this.#join(this.tickets.at(-1))
    }
    await this.backUp(hub)
  }

  #add(peer: string, name: string, state: RosterState): ModelDaemon {
    const daemon = new ModelDaemon(peer, name, state)
    daemon.onAdopt = (successor) => {
      this.log.push(`  ${name} ${peer.slice(-4)} adopts ${successor.label}`)
      const { by } = this.#changes.get(successor.label)!
      const isPlanned = successor.lineage.hasSameRecovery(daemon.roster.lineage)
      const isRemoved = daemon.roster.membershipOf(by.peer) === 'removed'
      assert.ok(
        !(isPlanned && isRemoved && facts.isListed(successor, by.peer)),
        `A16: ${name} adopts the key of the removed ${by.name}`,
      )
    }
    this.daemons.push(daemon)
    // The names of a ticket's later users end with a part of their peer id, which depends on the keys.
    const stem = name.split('-')[0]!
    const namesakes = [...this.#labels.values()].filter((one) => one.split('#')[0] === stem)
    this.#labels.set(peer, namesakes.length === 0 ? stem : `${stem}#${namesakes.length + 1}`)
    return daemon
  }

  noteKey(by: ModelDaemon, what: string): void {
    const isRecovery = what === 'a recovery'
    this.#changes.set(by.roster.label, { key: by.key!, lineage: by.roster.lineage, by, isRecovery })
    this.log.push(`${by.name} ${by.peer.slice(-4)}: ${what}, ${by.roster.label}`)
  }

  noteRemoval(peer: string): void {
    this.removed.byOperator.add(peer)
    this.facts.push(facts.removal(peer))
  }

  #forget(kind: Fact['kind'], subject: string): void {
    this.facts = this.facts.filter((one) => one.kind !== kind || one.subject !== subject)
  }

  #name(prefix: string): string {
    return `${prefix}${++this.#names}`
  }

  pick<T extends Option>(choice: string, options: readonly T[]): T {
    const names = options.map((one: Option) => {
      if (typeof one !== 'object') return String(one)
      return 'peer' in one ? this.#labels.get(one.peer)! : one.name
    })
    return options[this.script.pick(choice, names)]!
  }

  any<T extends Option>(choice: string, options: readonly T[]): T | undefined {
    return options.length === 0 ? undefined : this.pick(choice, options)
  }

  /** Up to `count` different daemons, in the chosen order. */
  someDaemons(choice: string, count: number): ModelDaemon[] {
    const rest = new Set(this.daemons)
    return Array.from({ length: Math.min(count, rest.size) }, () => {
      const one = this.pick(choice, [...rest])
      rest.delete(one)
      return one
    })
  }

  /** A scenario counts the backups from 0. */
  anyBackup(): History['backups'][number] {
    return this.backups[this.pick('backup', [...this.backups.keys()])]!
  }

  ownMembers(): ModelDaemon[] {
    return this.daemons.filter((one) => !one.isLeaf && !this.isStranger(one.peer))
  }

  async asOperator(command: (on: ModelDaemon) => Promise<void>): Promise<void> {
    const on = this.any(
      'on',
      this.ownMembers().filter(({ hasKey }) => hasKey),
    )
    if (on === undefined) return
    if (on.state.wasRemoved !== true && on.roster.membershipOf(on.peer) === 'member')
      return command(on)
    await assert.rejects(this.changeKey(on), HearsayError, `A16: the removed ${on.name} signs`)
  }

  async #meetAny(): Promise<void> {
    const [a, b] = this.someDaemons('who', 2)
    if (b === undefined) return
    this.log.push(`${a!.name} ${a!.peer.slice(-4)} meets ${b.name} ${b.peer.slice(-4)}`)
    await this.meet(a!, b)
  }

  async invite(
    on: ModelDaemon,
    leaf = this.script.chance('leaf', 0.65),
    uses?: number,
  ): Promise<void> {
    const name = this.#name(leaf ? 'leaf' : 'site')
    const request = {
      name,
      leaf,
      ownMap: leaf,
      uses: uses ?? this.pick('uses', [1, 1, 3]),
      ttlMs: YEAR_MS,
    }
    const { ticket, secret } = await issueTicket(on.state, on.admin(), request, this.now(on))
    this.tickets.push({ id: ticket, name, secret, request, isRevoked: false, strangers: new Set() })
    this.log.push(`${on.name}: invite ${name}`)
  }

  /** A revoked ticket is in the hands of a stranger, who tries it too. */
  async #join(ticket = this.any('ticket', this.tickets)): Promise<void> {
    if (ticket === undefined || this.isFull) return
    const on = this.any(
      'on',
      this.ownMembers().filter(
        (one) =>
          one.hasKey &&
          one.state.secrets.has(ticket.id) &&
          one.roster.mayRedeem(one.peer, ticket.id),
      ),
    )
    if (on !== undefined) await this.joinAt(on, ticket)
  }

  /** Undefined if the ticket is refused. */
  async joinAt(on: ModelDaemon, ticket: Ticket): Promise<ModelDaemon | undefined> {
    const peer = newPeerId()
    try {
      await on.redeem(ticket, peer, this.now(on))
    } catch (error) {
      if (error instanceof HearsayError) return undefined
      throw error
    }
    if (ticket.isRevoked) ticket.strangers.add(peer)
    const joined = this.#add(peer, on.roster.nameOf(peer)!, copyOf({ roster: on.roster }))
    this.log.push(
      `${on.name}: ${joined.name} ${peer.slice(-4)} joins${ticket.isRevoked ? ' with a revoked ticket' : ''}`,
    )
    return joined
  }

  async #give(on: ModelDaemon): Promise<void> {
    if (this.script.chance('map', 0.4)) {
      const map = this.#name('map')
      await on.sign([{ type: 'map', map, bytesMax: 2 ** 20 }])
      this.facts.push(facts.createdMap(map))
      return void this.log.push(`${on.name}: create ${map}`)
    }
    // A grant that was undone may be given again, and then the undoing promises nothing.
    const again = this.script.chance('again', 0.3)
      ? this.any(
          'grant',
          [...this.undone].filter((one) => one !== 'thief*'),
        )
      : undefined
    const pattern = again ?? this.#name('shop')
    await on.sign(statementsToGrantAccess(on.roster, { pattern, map: 'default', access: 'read' }))
    if (again === undefined) this.facts.push(facts.grant(pattern))
    else this.#regranted.add(pattern)
    this.#forget('ungrant', pattern)
    this.log.push(`${on.name}: grant ${pattern}`)
  }

  async #withdraw(on: ModelDaemon): Promise<void> {
    const { roster } = on
    const now = this.now(on)
    const kind = this.pick('kind', ['machine', 'ticket', 'ticket', 'grant', 'grant', 'map'])
    const revoke = async (request: { member: string; ticketsOnly?: true }): Promise<void> => {
      const target = resolveRemovalTarget(roster, [], request, now)
      await signRemoval(on.state, on.admin(), target, request, now)
      for (const ticket of this.tickets.filter(({ id }) =>
        target.tickets.some((one) => one.ticket === id),
      )) {
        ticket.isRevoked = true
        this.facts.push(facts.revocation(ticket, latestRecordOf(roster)))
      }
      this.log.push(`${on.name}: revoke ${kind} ${target.member?.name ?? request.member}`)
    }
    if (kind === 'machine') {
      const peer = this.any(
        'machine',
        roster.memberAndLeafNodes().filter((one) => one.peer !== on.peer),
      )?.peer
      if (peer === undefined) return
      await revoke({ member: peer })
      this.noteRemoval(peer)
    } else if (kind === 'ticket') {
      const name = this.any(
        'ticket',
        redeemableTickets(roster, now).map((one) => one.name),
      )
      if (name !== undefined) await revoke({ member: name, ticketsOnly: true })
    } else if (kind === 'grant') {
      const grants = roster.maps.grants()
      const pattern = this.any(
        'grant',
        grants.map((one) => one.pattern),
      )
      if (pattern === undefined) return
      const grant = grants.find((one) => one.pattern === pattern)!
      await on.sign(statementsToGrantAccess(roster, { ...grant, undo: true }))
      this.undone.add(pattern)
      this.#forget('grant', pattern)
      if (!this.#regranted.has(pattern) && pattern !== 'thief*')
        this.facts.push(facts.ungrant(pattern, latestRecordOf(roster)))
      this.log.push(`${on.name}: undo ${pattern}`)
    } else {
      const map = this.any(
        'map',
        [...roster.maps.sizeLimitsByMap.keys()].filter((one) => one.startsWith('map')),
      )
      if (map === undefined) return
      await on.sign([{ type: 'drop', map }])
      this.dropped.add(map)
      this.#forget('map', map)
      this.facts.push(facts.drop(map))
      this.log.push(`${on.name}: drop ${map}`)
    }
  }

  backUp({ state, peer, name }: ModelDaemon): Promise<void> {
    this.backups.push({ state: copyOf(state), of: { peer, name } })
    this.log.push(`${name}: backup`)
    return Promise.resolve()
  }

  #shareKey(): Promise<void> {
    const to = this.any('to', this.ownMembers())
    if (to !== undefined) this.giveKey(to)
    return Promise.resolve()
  }

  /** The daemon restarts with a clock that is wrong by decades. */
  #setClock(): Promise<void> {
    const on = this.pick('on', this.daemons)
    this.#clockErrors.set(on, this.pick('years', [-20, 0, 20]) * YEAR_MS)
    on.restart()
    return Promise.resolve()
  }

  async #makeRecoveryKey(): Promise<void> {
    const hub = this.daemons[0]!
    const key = newKey()
    const certificate = await certify(hub.key!, keyToText(key.publicKey))
    await hub.sign([{ type: 'recovery', certificate }])
    const file =
      formatRecoveryKey(key) + formatLineage({ lineage: hub.roster.lineage, certificate })
    this.recoveryFile = file
    this.log.push('hub: recovery key')
  }

  async #recoverAnywhere(): Promise<void> {
    const on = this.any(
      'on',
      this.ownMembers().filter(({ peer }) => this.isWanted(peer)),
    )
    if (on !== undefined) await this.changeKey(on, this.recoveryFile)
  }

  /** The thief copies the key and the roster of an admin machine, and later signs with them and meets a daemon. */
  async #steal(): Promise<void> {
    const thief = this.daemons.find(({ peer, hasKey }) => this.thieves.has(peer) && hasKey)
    if (thief === undefined) {
      const victim = this.any(
        'from',
        this.daemons.filter(({ hasKey }) => hasKey),
      )
      if (victim === undefined) return
      const [peer, name] = [newPeerId(), this.#name('thief')]
      const state = copyOf({ roster: victim.roster })
      await state.roster.append(victim.key!, { type: 'member', peer, name })
      this.#add(peer, name, state).key = victim.key
      this.thieves.add(peer)
      return void this.log.push(`${name} steals the key of ${victim.name}`)
    }
    // A thief runs code of his own, which believes no removal.
    thief.state.wasRemoved = undefined
    const { roster } = thief
    if (roster.membershipOf(thief.peer) !== 'member') return
    const victim = this.any(
      'machine',
      roster.memberAndLeafNodes().filter(({ peer }) => peer !== thief.peer),
    )
    const map = this.any(
      'map',
      [...roster.maps.sizeLimitsByMap.keys()].filter((one) => one.startsWith('map')),
    )
    const deed = this.pick('deed', ['remove', 'drop', 'grant', 'change'])
    this.log.push(
      `${thief.name}: ${deed} ${deed === 'remove' ? victim?.name : deed === 'drop' ? map : ''}`,
    )
    if (deed === 'remove' && victim !== undefined) {
      await thief.sign([{ type: 'remove', ...victim, at: 0 }])
      this.removed.byThief.add(victim.peer)
    } else if (deed === 'drop' && map !== undefined) {
      await thief.sign([{ type: 'drop', map }])
      this.dropped.add(map)
      this.#forget('map', map)
    } else if (deed === 'grant')
      await thief.sign([{ type: 'grant', pattern: 'thief*', map: 'default', access: 'read' }])
    else await this.changeKey(thief)
    await this.meet(thief, this.pick('meets', this.daemons))
  }
}
