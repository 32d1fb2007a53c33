/**
 * The steps of a history that concern a lost hub, each with the promise that it checks.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import assert from 'node:assert/strict'
import { keptChanges } from '../../../../src/roster/records/lost-changes.ts'
import { statementsToGrantAccess } from '../../../../src/roster/records/map-changes.ts'
import { signRemoval } from '../../../../src/roster/admin/removal.ts'
import { dismissedChangeViews } from '../../../../src/roster/admin/review.ts'
import { recoverInPlace } from '../../../../src/roster/admin/take-over.ts'
import { mapsToHost } from '../../../../src/roster/admin/views.ts'
import { newKey } from './cheap-keys.ts'
import { copyOf } from './daemon.ts'
import type { ModelDaemon } from './daemon.ts'
import * as facts from './facts.ts'
import type { History } from './history.ts'

const mapsOf = ({ roster }: ModelDaemon): string[] => [...roster.maps.sizeLimitsByMap.keys()]

export class LostHubSteps {
  readonly #history: History
  /** The leaves, by name, that were given a write grant. */
  readonly #granted = new Set<string>()
  /** The maps that each leaf has held as a writer. */
  readonly #written = new Map<ModelDaemon, Set<string>>()

  readonly steps = {
    resize: () => this.#history.asOperator((on) => this.#resize(on)),
    grantWriting: () => this.#history.asOperator((on) => this.#grantWriting(on)),
    bootBoxedDevice: () => this.#history.asOperator((on) => this.#bootBoxedDevice(on)),
    replaceHub: () => this.#history.asOperator((on) => this.#replaceHub(on)),
    bootBatchInPartition: () => this.#history.asOperator((on) => this.#bootBatchInPartition(on)),
    takeOverTwice: () => this.#takeOverTwice(),
    undoTheft: () => this.#undoTheft(),
  }

  constructor(history: History) {
    this.#history = history
  }

  /** A former writer that becomes a reader drops its writes, so the operator must have decided that (A18). */
  checkWrites(): void {
    for (const one of this.#history.daemons.filter(({ isLeaf }) => isLeaf)) {
      const written = this.#written.get(one) ?? new Set()
      this.#written.set(one, written)
      // A drop has deleted the store.
      for (const map of one.roster.maps.droppedMaps) written.delete(map)
      for (const { name, role } of mapsToHost(one.state, one.peer)) {
        if (role === 'writer') written.add(name)
        else if (written.delete(name))
          assert.ok(this.#history.undone.has(one.name), `A18: ${one.name} drops its writes`)
      }
    }
  }

  /** The operator may have dismissed the change by mistake, and the daemon has saved its state since (A19). */
  async beforeAccepting(on: ModelDaemon, id: string): Promise<void> {
    if (!this.#history.script.chance('mistake', 0.3)) return
    await on.review({ dismiss: [id] }, this.#history.now(on))
    on.state.lostChanges = keptChanges(on.state)
    const isListed = dismissedChangeViews(on.state).some((one) => one.id === id)
    assert.ok(isListed, 'A19: a dismissed change is gone')
  }

  async #resize(on: ModelDaemon): Promise<void> {
    const map = this.#history.any(
      'map',
      mapsOf(on).filter((one) => one.startsWith('map')),
    )
    if (map === undefined) return
    const bytesMax = 2 * on.roster.maps.sizeLimitsByMap.get(map)!
    await on.sign([{ type: 'map', map, bytesMax }])
    // A drop that is still on its way deletes the map with its size.
    if (!this.#history.dropped.has(map)) this.#history.facts.push(facts.size(map, bytesMax))
    this.#history.log.push(`${on.name}: resize ${map} to ${bytesMax}`)
  }

  /** The backup in between has the leaf as a reader. */
  async #grantWriting(on: ModelDaemon): Promise<void> {
    const history = this.#history
    const leaves = on.roster.maps.leafNodes().filter(({ name }) => !this.#granted.has(name))
    const leaf = history.any('leaf', leaves)?.name
    const map = history.any(
      'map',
      mapsOf(on).filter((one) => one.startsWith('map')),
    )
    if (leaf === undefined || map === undefined) return
    this.#granted.add(leaf)
    await on.sign(statementsToGrantAccess(on.roster, { pattern: `${leaf}*`, map, access: 'read' }))
    await history.backUp(on)
    await on.sign(statementsToGrantAccess(on.roster, { pattern: leaf, map, access: 'write' }))
    history.log.push(`${on.name}: ${leaf} may write ${map}`)
  }

  /** Any admin machine redeems an open ticket of several uses, unless a machine that has its secret may be stolen (F6). */
  async #bootBoxedDevice(on: ModelDaemon): Promise<void> {
    const history = this.#history
    const { roster } = on
    const ticket = history.any(
      'ticket',
      history.tickets.filter(({ request }) => request.uses! > 1),
    )
    const state = ticket && roster.tickets.get(ticket.id)
    if (ticket === undefined || state?.invite === undefined || history.isFull) return
    const { uses, expiresAt } = state.invite
    const isOpen =
      uses > Math.max(1, state.usedBy.size) &&
      expiresAt > history.now(on) &&
      !roster.isRevoked(state) &&
      !ticket.isRevoked &&
      !roster.distrusts(state.redeemer!.peer) &&
      !on.lostChanges().some(({ kind }) => kind === 'revocation')
    const joined = await history.joinAt(on, ticket)
    assert.ok(!isOpen || joined !== undefined, `F6: ${on.name} refuses the open ${ticket.name}`)
  }

  /** Two hubs count the uses of one ticket alone. */
  async #bootBatchInPartition(on: ModelDaemon): Promise<void> {
    const history = this.#history
    const other = history.any(
      'other',
      history.ownMembers().filter((one) => one !== on),
    )
    if (other === undefined || history.isFull) return
    await history.invite(on, true, 2)
    await history.meet(on, other)
    history.giveKey(other)
    for (const hub of [on, on, other])
      if (hub.hasKey) await history.joinAt(hub, history.tickets.at(-1)!)
  }

  /** "Replace a machine", for a member that is lost. */
  async #replaceHub(on: ModelDaemon): Promise<void> {
    const history = this.#history
    const old = history.any(
      'machine',
      on.roster.members().filter(({ peer }) => peer !== on.peer),
    )
    if (old === undefined || history.isStranger(old.peer)) return
    const request = { member: old.peer, keepTickets: true }
    await signRemoval(on.state, on.admin(), { member: old, tickets: [] }, request, history.now(on))
    history.daemons = history.daemons.filter(({ peer }) => peer !== old.peer)
    history.noteRemoval(old.peer)
    history.log.push(`${on.name}: replace ${old.name} ${old.peer.slice(-4)}`)
    await history.invite(on, false)
    const hub = await history.joinAt(on, history.tickets.at(-1)!)
    if (hub !== undefined) history.giveKey(hub)
  }

  async #takeOverTwice(): Promise<void> {
    await this.#history.backUp(await this.#history.restore())
    await this.#history.restore(this.#history.backups.at(-1))
  }

  /** The member keeps every map and size, gets back those of the backup, and admits no machine that it has known as removed (A20). */
  async #undoTheft(): Promise<void> {
    const history = this.#history
    const on = history.any(
      'on',
      history.ownMembers().filter(({ peer }) => history.isWanted(peer)),
    )
    const backup = copyOf(history.anyBackup().state)
    if (on === undefined) return
    const { roster: live } = on
    const without = [...history.thieves].filter((peer) => facts.isListed(backup.roster, peer))
    const key = newKey()
    const recoveryKey = history.recoveryFile!
    const request = { self: on.peer, recoveryKey, without, key, now: history.now(on) }
    const undo = () => recoverInPlace(backup, on.state, request)
    if (mapsOf(on).some((map) => backup.roster.maps.droppedMaps.has(map)))
      return assert.rejects(undo, /which this member holds/)
    on.state = (await undo()).state
    on.key = key
    on.restart()
    history.noteKey(on, 'a recovery')
    assert.ok(on.roster.lineage.outranks(live.lineage), 'A4: an undo moves down')
    for (const { maps } of [live, backup.roster])
      for (const [map, bytes] of maps.sizeLimitsByMap)
        assert.ok(on.roster.maps.sizeLimitsByMap.get(map)! >= bytes, `A20: ${map} is lost`)
    for (const { peer, name } of live.removals.values())
      if (peer !== on.peer && on.roster.lists(peer))
        assert.ok(on.state.keptOut!.includes(peer), `A20: the removed ${name} is admitted`)
    // The member that it has replaced stays out.
    for (const { peer, name } of backup.roster.members())
      if (name === on.name && !on.roster.lists(peer)) history.noteRemoval(peer)
  }
}
