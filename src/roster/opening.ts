/**
 * Opens the roster, the fleet's signed membership list, before the daemon loads the map: reads the saved one, creates
 * the fleet's first, or joins with a *ticket* (F7 explicit-trust). The member that accepts the ticket is its *inviter*
 * or *redeemer*. The roster lists this daemon as a *member*, or as a *leaf*, which holds only some maps.
 * Rules: docs/internals/protocol.md#the-roster and docs/internals/maps.md
 */
import { existsSync } from 'node:fs'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { DaemonConfig } from '../config/config.ts'
import { newNetworkKey, toHex, readKeyFile } from '../config/key-file.ts'
import type { LeafKey, NetworkKey } from '../config/key-file.ts'
import { replaceKeyFile } from '../config/key-rotation.ts'
import { readTicketFile } from '../config/roster-settings.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import type { PeerId } from '../net/transport.ts'
import { hasEverStoredRoster, upgradeFormatForRoster } from '../store/data-dir.ts'
import type { DataDirectory, OpenDataDirectory } from '../store/data-dir.ts'
import { LACKS_LINEAGE, RECOVERY_KEY_ADVICE } from '../text/roster.ts'
import { RosterFiles } from './files/files.ts'
import type { RosterState } from './files/files.ts'
import { createRoster, toNamedPeer } from './first-records.ts'
import { requestJoin } from './protocol/join-protocol.ts'
import type { Joined } from './protocol/join-protocol.ts'
import { retryJoin } from './protocol/join-wait.ts'
import { TICKET_ADDRESSES_MAX } from './records/limits.ts'
import { changesLostTo } from './records/lost-changes.ts'
import { PartialRoster } from './files/partial-roster.ts'
import { parseTicket } from './tickets/ticket.ts'
import type { Ticket } from './tickets/ticket.ts'
import { otherRoleError, REMOVED_PEER_ID } from './tickets/tickets.ts'
import type { WebSocketTls } from '../net/websocket/settings.ts'

const TRANSIENT_CODES: readonly string[] = ['CONNECT_FAILED', 'STORE_FAILED', 'DATA_DIR_UNUSABLE']

export interface OpenedRoster {
  files: RosterFiles
  state: RosterState | undefined
  /** The settings, with the daemon's name from the roster and the path of the network key file. */
  config: DaemonConfig
  /** Present if the daemon is a leaf. Then `config` names no key file, and no address to listen on. */
  leafKey?: LeafKey
  /** The member that has accepted the ticket. It is present only if the daemon has joined just now. */
  inviter?: Pick<Ticket, 'peer' | 'addresses'>
}

export interface OpeningHost {
  data: OpenDataDirectory
  /** Throws unless the store can be part of this cluster. */
  assertStoreFits: (clusterId: Uint8Array, isLeaf: boolean) => Promise<void>
  /** Whether another process has the peer id of this data directory, too. */
  isDuplicate?: boolean
  tls?: WebSocketTls
  /** Aborts the retries that the setting `joinWait` enables. */
  signal?: AbortSignal | undefined
  log: Log
}

interface JoinOptions extends Omit<OpeningHost, 'assertStoreFits'> {
  ticket: Ticket
  files: RosterFiles
  /** The setting `networkKey`: the path of a key file. */
  networkKey: string | undefined
  assertStoreFits: OpeningHost['assertStoreFits'] | undefined
  /** The longest delay between retries of a join that fails transiently. If absent, the join is not retried. */
  backoffMaxMs?: number
}

/**
 * Throws BAD_CONFIG, BAD_ROSTER, BAD_KEY_FILE, BAD_TICKET, TICKET_REFUSED, CONNECT_FAILED, STORE_OF_OTHER_CLUSTER,
 * STOPPING.
 */
export async function openRoster(given: DaemonConfig, host: OpeningHost): Promise<OpenedRoster> {
  const { data, log } = host
  let self = peerIdOf(data)
  const files = new RosterFiles(data.path)
  const hasTicket = (given.join ?? given.joinFile) !== undefined
  // With a ticket, an unreadable roster is no error, because the join replaces it.
  const stored = await files.read().catch((error: unknown) => {
    if (!hasTicket) throw error
  })
  if (stored !== undefined) await files.settleAdminKey(stored.roster)
  const isListed = stored !== undefined && stored.roster.membershipOf(self) !== 'unlisted'
  const ticket = readConfiguredJoinTicket(given, isListed)
  const joining = ticket && { ...host, ticket, files, networkKey: given.networkKey }
  const needsNewPeerId = stored?.wasRemoved === true || host.isDuplicate === true
  const isTicketOfOwnFleet =
    isListed &&
    !needsNewPeerId &&
    ticket !== undefined &&
    stored.roster.lineage.isPlannedFrom(ticket.admin)
  // A listed daemon does not join with a ticket that it has used before, because after a change of the admin key that
  // ticket could lead back to the old key.
  const joins =
    joining !== undefined &&
    !isTicketOfOwnFleet &&
    !(isListed && hasJoinedWithTicket(stored, joining.ticket))
  if (joins ? ticket?.role === 'leaf' : stored?.roster.isOrWasLeaf(self) === true)
    assertConfigValidForLeaf(given)
  let state = stored ?? undefined
  let inviter: OpenedRoster['inviter']
  if (joins) {
    const waits = given.joinWait === true && { backoffMaxMs: given.connections.dialBackoffMax }
    const joined = await joinFleetWithTicket({ ...joining, ...waits }, state)
    state = joined.state
    inviter = { peer: joined.redeemer, addresses: joining.ticket.addresses }
  } else if (isTicketOfOwnFleet && joining !== undefined)
    state = await rejoinWithNewTicket(joining, stored)
  if (state === undefined) {
    if (await hasEverStoredRoster(data)) throw files.unusableRosterError('is missing')
    if (given.init !== true) return { files, state: undefined, config: given }
    state = await beginFleet(given, host, files)
  }
  // The join may have replaced the peer id.
  self = peerIdOf(data)
  const { roster } = state
  const isLeaf = roster.isOrWasLeaf(self)
  const named = { ...given, name: roster.nameOf(self) ?? given.name }
  const opened = isLeaf
    ? await resolveLeafNodeConfig(named, files)
    : resolveMemberConfig(named, files, state)
  await upgradeFormatForRoster(data.path, roster.maps.isUsed)
  if (inviter === undefined) return { files, state, ...opened }
  const members = roster.members().length
  log.info({ as: named.name, members, ...(isLeaf && { leaf: true }) }, 'joined the fleet')
  return { files, state, ...opened, inviter }
}

const peerIdOf = ({ identity }: DataDirectory): PeerId => peerIdFromPrivateKey(identity).toString()

/**
 * Creates the first roster, for the setting `init`. Existing keys are kept, so an interrupted start can be repeated.
 */
async function beginFleet(
  { networkKey, name }: DaemonConfig,
  { data, assertStoreFits, log }: OpeningHost,
  files: RosterFiles,
): Promise<RosterState> {
  if (networkKey !== undefined) {
    const message = `init: with the key file ${networkKey} this daemon may have a fleet already. Start it without --init, and run "hearsay fleet init", which lists the members`
    throw new HearsayError('BAD_CONFIG', message)
  }
  const key = existsSync(files.networkKey) ? readKeyFile(files.networkKey) : newNetworkKey()
  const adminKey = await files.findAdminKey()
  await assertStoreFits(key.clusterId, false)
  const self = toNamedPeer(peerIdOf(data), name)
  const state = await createRoster(files, { self, adminKey, networkKey: key })
  if (state.lacksLineage === true) log.warn({ file: files.adminKey }, LACKS_LINEAGE)
  log.info(
    { admin: state.roster.label },
    `began a fleet. Keep a copy of ${files.adminKey} in a safe place. To add a machine: "hearsay fleet invite NAME". ${RECOVERY_KEY_ADVICE}`,
  )
  return state
}

function resolveMemberConfig(given: DaemonConfig, files: RosterFiles, { adopts }: RosterState) {
  if (given.networkKey === undefined && !existsSync(files.networkKey)) {
    const message = `the key file ${files.networkKey} is missing. Copy it from another member, or start once with --join and a new ticket`
    throw new HearsayError('BAD_KEY_FILE', message)
  }
  const config = { ...given, networkKey: given.networkKey ?? files.networkKey }
  if (adopts) Object.assign(config, { adopt: true, first: given.bootstrapExpect === undefined })
  return { config }
}

/** A leaf only dials. It ignores `listen`, `announce` and mDNS, so that leaves and members can share their settings. */
async function resolveLeafNodeConfig(given: DaemonConfig, files: RosterFiles) {
  const leafKey = await files.readLeafKey()
  if (leafKey === undefined) {
    const message = `this daemon is a leaf, and its key file ${files.leafKey} is missing or damaged. Start once with --join and a new ticket of "hearsay fleet invite ${given.name} --leaf"`
    throw new HearsayError('BAD_KEY_FILE', message)
  }
  const discovery = { ...given.discovery, mdns: false }
  return { leafKey, config: { ...given, listen: [], announce: [], discovery } }
}

function assertConfigValidForLeaf({
  networkKey,
  first,
  bootstrapExpect,
  adopt,
}: DaemonConfig): void {
  const refuse = (setting: string, why: string): never => {
    throw new HearsayError('BAD_CONFIG', `${setting}: this daemon is a leaf, which ${why}`)
  }
  if (networkKey !== undefined)
    refuse(
      'networkKey',
      `must not have the secret of the fleet; remove the setting, or ${networkKey}`,
    )
  if (first) refuse('first', 'cannot begin a fleet; remove the setting')
  if (bootstrapExpect !== undefined)
    refuse('bootstrapExpect', 'cannot begin a fleet; remove the setting')
  if (adopt) refuse('adopt', 'brings no data into its fleet; remove the setting')
}

/** The ticket that the settings give. A listed daemon needs no ticket, so its `joinFile` may have been deleted. */
function readConfiguredJoinTicket(
  config: DaemonConfig,
  isAlreadyInRoster: boolean,
): Ticket | undefined {
  const { join: text, joinFile } = config
  if (text !== undefined && joinFile !== undefined) {
    throw new HearsayError('BAD_CONFIG', 'join and joinFile exclude each other: give one ticket')
  }
  if (joinFile === undefined) return text === undefined ? undefined : parseTicket(text)
  return isAlreadyInRoster && !existsSync(joinFile)
    ? undefined
    : parseTicket(readTicketFile(joinFile))
}

const hasJoinedWithTicket = ({ joinedWith }: RosterState, { id }: Ticket): boolean =>
  joinedWith.includes(id)

/** Adds a ticket to those that the daemon remembers. */
function extendJoinHistory(
  before: RosterState | undefined,
  { id, addresses }: Ticket,
): Pick<RosterState, 'joinedWith' | 'ticketAddresses'> {
  const all = new Set([...addresses, ...(before?.ticketAddresses ?? [])])
  return {
    joinedWith: [...new Set([...(before?.joinedWith ?? []), id])],
    ticketAddresses: [...all].slice(0, TICKET_ADDRESSES_MAX),
  }
}

/**
 * A listed daemon redeems a new ticket to get the key file, which it may have lost, or which was rotated while it was
 * offline. The daemon may learn only now that it was removed. A failure does not end the start, because the daemon may
 * be offline and lack nothing.
 */
async function rejoinWithNewTicket(
  options: JoinOptions,
  before: RosterState,
): Promise<RosterState> {
  const { ticket, files, networkKey, log } = options
  const own =
    ticket.role === 'leaf' ? await files.readLeafKey() : tryReadKey(networkKey ?? files.networkKey)
  const state = { ...before, ...extendJoinHistory(before, ticket) }
  if (
    !hasJoinedWithTicket(before, ticket) ||
    before.pendingTicket === ticket.id ||
    own === undefined
  ) {
    // If the daemon has this cluster's network key, its store belongs to the cluster too, so the slow check is skipped.
    const hasKeyOfCluster = own !== undefined && toHex(own.clusterId) === ticket.cluster
    try {
      const repaired = await joinFleetWithTicket(
        hasKeyOfCluster ? { ...options, assertStoreFits: undefined } : options,
        before,
      )
      log.info(
        { inviter: repaired.redeemer },
        'the ticket was redeemed; this daemon keeps its data',
      )
      return repaired.state
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      // If the attempt has replaced the peer id, the stored roster does not list the daemon, so the start must fail.
      if (before.roster.membershipOf(peerIdOf(options.data)) === 'unlisted') throw error
      const isPending = TRANSIENT_CODES.includes(error.code)
      state.pendingTicket = isPending ? ticket.id : undefined
      const until = isPending ? ' until the next start' : ''
      log.warn({ code: error.code }, `the ticket is ignored${until}: ${error.message}`)
    }
  } else if (ticket.addresses.every((one) => before.ticketAddresses?.includes(one) === true)) {
    return before
  }
  // A failed write is only logged, because a member must start even on a full disk.
  await files.write(state).catch((err: unknown) => log.warn({ err }, 'the ticket was not noted'))
  return state
}

/**
 * Redeems the ticket, and saves the key file and the roster. Local checks come first, so that they do not use up the
 * ticket.
 */
async function joinFleetWithTicket(
  options: JoinOptions,
  before: RosterState | undefined,
): Promise<{ state: RosterState; redeemer: PeerId }> {
  const { ticket, networkKey, files, assertStoreFits, backoffMaxMs, signal, log } = options
  if (networkKey !== undefined && toHex(readKeyFile(networkKey).clusterId) !== ticket.cluster) {
    const message = `the ticket belongs to another fleet than the key file ${networkKey}`
    throw new HearsayError('TICKET_REFUSED', message)
  }
  await assertStoreFits?.(Buffer.from(ticket.cluster, 'hex'), ticket.role === 'leaf')
  const partial = new PartialRoster(options.data.path)
  const ask = (until?: AbortSignal) => requestJoinWithUsablePeerId(options, before, until, partial)
  const { keyFile, roster, redeemer } = await (backoffMaxMs === undefined
    ? ask()
    : retryJoin(() => ask(signal), { backoffMaxMs, signal, log }))
  const isSameFleet =
    before !== undefined &&
    before.roster.recoveryKey === (roster.recoveryKey ?? before.roster.recoveryKey)
  if (isSameFleet && before.roster.lineage.outranks(roster.lineage))
    throw new HearsayError('TICKET_REFUSED', `${redeemer} obeys an admin key that was replaced`)
  const state = {
    roster,
    adopts: false,
    firstSeen: before?.firstSeen,
    lostChanges: before?.lostChanges,
    secrets: new Map<string, string>(),
  }
  if (before?.roster.label === roster.label) {
    // The earlier roster may have a removal that the inviter does not, and tickets that were made here.
    for (const { signed } of before.roster.recordsMissingFrom([])) await roster.mergeRecord(signed)
    for (const signed of before.roster.removalReceiptsSince(0))
      await roster.mergeRemovalReceipt(signed)
    state.secrets = before.secrets
    // The redeemer is checked again after the merge, because a removed redeemer would withhold its own removal.
    if (!roster.isOrWasRedeemer(redeemer, ticket.id))
      throw new HearsayError('TICKET_REFUSED', `${redeemer} may no longer redeem the ticket`)
  } else if (before?.roster.lineage.origin === roster.lineage.origin)
    state.lostChanges = changesLostTo(before, roster, peerIdOf(options.data))
  else state.lostChanges = undefined
  if (ticket.role === 'leaf') await files.writeLeafKey(keyFile)
  else if (networkKey === undefined) await files.writeNetworkKey(keyFile)
  else await updateConfiguredKeyFile(options, networkKey, keyFile)
  const joined = { ...state, ...extendJoinHistory(before, ticket) }
  await files.write(joined)
  await partial.delete()
  return { state: joined, redeemer }
}

/**
 * Requests the join, under a new peer id if the daemon was removed or is a clone: a removal is permanent, and a clone
 * shares its peer id with the original. The stores are kept, because peers check who sends a write, and not who made it
 * (F8 admit-the-sender).
 */
async function requestJoinWithUsablePeerId(
  { ticket, data, tls, isDuplicate = false }: JoinOptions,
  before: RosterState | undefined,
  signal: AbortSignal | undefined,
  partial: PartialRoster,
): Promise<Joined> {
  const ask = (identity: PrivateKey) => requestJoin(ticket, identity, tls, signal, partial)
  try {
    if (!isDuplicate) return await ask(data.identity)
  } catch (error) {
    if (!(error instanceof HearsayError && error.message.startsWith(REMOVED_PEER_ID))) throw error
  }
  // A leaf must never get the fleet's secret, so a daemon must keep its role. That is checked here, because the inviter
  // cannot link the new peer id to the old one (L2 no-secret-for-leaves).
  const role = before?.roster.isOrWasLeaf(peerIdOf(data)) === true ? 'leaf' : 'member'
  if (before !== undefined && role !== (ticket.role ?? 'member'))
    throw otherRoleError(ticket.role ?? 'member', role)
  return data.replaceIdentity(ask)
}

/** The file that `networkKey` names belongs to the operator, so it is replaced only if it lacks the secret in use. */
async function updateConfiguredKeyFile(
  { files, log }: JoinOptions,
  file: string,
  text: string,
): Promise<void> {
  const inUse = /^ +- ([0-9a-f]{64})$/m.exec(text)?.[1]
  if (inUse === undefined || readKeyFile(file).secrets.map(toHex).includes(inUse)) return
  try {
    await replaceKeyFile(file, text)
    log.warn({ file }, 'the key file was out of date, and was replaced with that of the inviter')
  } catch (error) {
    await files.writeNetworkKey(text)
    log.error(
      { code: 'BAD_KEY_FILE' },
      `the key file is out of date, and ${(error as Error).message}. Replace it with ${files.networkKey}, or delete it, and restart`,
    )
  }
}

/** Undefined if the file is missing or damaged. */
function tryReadKey(file: string): NetworkKey | undefined {
  try {
    return readKeyFile(file)
  } catch {
    return undefined
  }
}
