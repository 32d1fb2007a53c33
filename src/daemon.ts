/**
 * Assembles a daemon from its settings: data directory, map, network, membership and servers. `daemon/running-daemon.ts` runs it.
 */
import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import path from 'node:path'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import pino from 'pino'
import type { DaemonConfig } from './config/config.ts'
import { checkEmbeddedConfig } from './config/embedded.ts'
import { readKeyFile } from './config/key-file.ts'
import {
  ROSTER_LISTEN,
  USUAL_PORT,
  usesRoster,
  ignoreNonexistentNetworkKeyFile,
} from './config/roster-settings.ts'
import { secretWithoutNetworkKey } from './config/user-secret.ts'
import { toBinaryString, toHex } from './core/dots/bytes.ts'
import { hasDeparted } from './core/members/member-entry.ts'
import type { EngineOptions } from './core/contract/settings.ts'
import { rehashStoreForNetworkKey, assertStoreCanJoin } from './daemon/engine/adoption.ts'
import { AllowList } from './daemon/members/allow-list.ts'
import { loadEngine } from './daemon/engine/load-engine.ts'
import { leafNodeEngineOptions, memberEngineOptions } from './daemon/engine/options.ts'
import type { EngineEnvironment } from './daemon/engine/options.ts'
import { deriveClusterIdentity, peerHash, mdnsServiceName } from './daemon/engine/cluster.ts'
import type { Cluster } from './daemon/engine/cluster.ts'
import { isNewFleet } from './daemon/members/formation.ts'
import { Members } from './daemon/members/members.ts'
import { assertNotDuplicate, wasStoppedAsDuplicate } from './daemon/members/duplicate.ts'
import { awaitsRestoredFleet } from './daemon/members/restored-fleet.ts'
import { FleetAdmin } from './daemon/members/fleet-admin.ts'
import { MemberFleet } from './daemon/fleet/member-fleet.ts'
import { NO_MEMBERS } from './daemon/members/map-membership.ts'
import { LeafNodeFleet } from './daemon/uplink/leaf-fleet.ts'
import { LeafStatusRecords } from './daemon/leaf-monitoring/leaf-records.ts'
import { LeafNodeTracker } from './daemon/leaf-monitoring/leaf-node-tracker.ts'
import { RosterMaps } from './daemon/maps/roster-maps.ts'
import { DEFAULT_MAP } from './api/maps.ts'
import { networkTuning } from './daemon/members/network-tuning.ts'
import type { Daemon } from './api/daemon.ts'
import { HearsayError } from './errors.ts'
import { loadWebSocketTls } from './listeners/websocket-tls.ts'
import { AddressBook } from './net/address/address-book.ts'
import { parseToMultiaddr } from './net/address/address-text.ts'
import type { FleetTransport } from './net/fleet-transport.ts'
import { createLeafNetwork } from './net/leaf-links/leaf-network.ts'
import { createLibp2pTransport } from './net/libp2p-transport.ts'
import { assertLocalListeners } from './net/admission/admission.ts'
import { createStartNonce } from './net/admission/start-nonce.ts'
import type { WebSocketTls } from './net/websocket/settings.ts'
import { FleetRoster } from './roster/fleet-roster.ts'
import { openRoster } from './roster/opening.ts'
import type { OpenedRoster } from './roster/opening.ts'
import { openDataDirectory } from './store/data-dir.ts'
import type { DataDirectory } from './store/data-dir.ts'
import { releaseReserveIfDiskFull } from './store/disk-reserve.ts'
import { LogDestination } from './util/log-destination.ts'
import { readRestoredAt, removeMarker } from './store/markers.ts'
import { SERVERS } from './servers.ts'
import { EARLIEST_DATE, VERSION } from './version.ts'
import { MemoryBudget } from './memory/memory-budget.ts'
import { planFirstSpill } from './memory/spill.ts'
import { RunningDaemon } from './daemon/running-daemon.ts'
import type { DaemonOptions } from './daemon/running-daemon.ts'

export type { DaemonOptions } from './daemon/running-daemon.ts'

const ADDRESS_BOOK_FILE = 'peers.json'
const NAMES_FILE = 'names.json'
const ALLOW_FILE = 'allow.json'
const MEMBERS_FILE = 'members.json'
const LEAVES_FILE = 'leaves.json'

/**
 * Starts a daemon. Without `log`, it writes warnings and errors to standard error. Throws a `HearsayError` that says why it
 * cannot start.
 */
export async function createDaemon(
  config: DaemonConfig,
  options: Partial<DaemonOptions> = {},
): Promise<Daemon> {
  const checked = checkEmbeddedConfig(config, (message) =>
    process.emitWarning(message, { type: 'HearsayWarning', code: 'HEARSAY_UNKNOWN_OPTION' }),
  )
  return startDaemon(checked, options)
}

/** As `createDaemon`, for settings that have passed their schema. */
export async function startDaemon(
  givenConfig: DaemonConfig,
  givenOptions: Partial<DaemonOptions>,
): Promise<Daemon> {
  const { log = pino({ level: 'warn' }, new LogDestination('stderr')) } = givenOptions
  const options = { ...givenOptions, log }
  const [listen, announce, bootstrap] = [
    givenConfig.listen,
    givenConfig.announce,
    givenConfig.bootstrap,
  ].map((addresses) => addresses.map(parseToMultiaddr)) as [string[], string[], string[]]
  const settings = ignoreNonexistentNetworkKeyFile({ ...givenConfig, listen, announce, bootstrap })
  validateConfig(settings)
  const tls = loadWebSocketTls(settings, log)
  await releaseReserveIfDiskFull(settings.data)
  const data = await openDataDirectory(settings.data)
  const adopts = settings.adopt || settings.init === true
  try {
    const opened = await openRoster(settings, {
      data,
      assertStoreFits: (clusterId, isLeaf) =>
        assertStoreCanJoin(data, clusterId, { adopts, isLeaf }),
      isDuplicate: await wasStoppedAsDuplicate(data),
      tls,
      signal: options.signal,
      log,
    })
    await assertNotDuplicate(data, opened.state !== undefined)
    const start = opened.leafKey === undefined ? startMemberDaemon : startLeafDaemon
    return await start(opened, data, tls, options)
  } catch (error) {
    await data.close()
    throw error
  }
}

/** Refuses settings that contradict each other, before the data directory is touched. */
function validateConfig(config: DaemonConfig): void {
  if (config.networkKey !== undefined) readKeyFile(config.networkKey)
  const isKeyless = config.networkKey === undefined && !usesRoster(config)
  if (config.adopt && isKeyless) {
    const message =
      'adopt: there is no network key, so there is no cluster that the store could join; name the key file of the fleet with --network-key FILE'
    throw new HearsayError('BAD_CONFIG', message)
  }
  if (config.discovery.mdns && isKeyless) {
    const message =
      'discovery.mdns: without a network key, only programs on the same machine can reach a daemon, so finding others on the network is useless; set networkKey, or turn discovery.mdns off'
    throw new HearsayError('BAD_CONFIG', message)
  }
  if (config.init === true && (config.join ?? config.joinFile) !== undefined) {
    const message = 'init begins a new fleet, and a ticket joins one that exists: give only one'
    throw new HearsayError('BAD_CONFIG', message)
  }
  if (config.bootstrapExpect !== undefined && config.first) {
    const message =
      'first and bootstrapExpect exclude each other: with first, this daemon bootstraps the fleet alone; with bootstrapExpect, it waits for the others'
    throw new HearsayError('BAD_CONFIG', message)
  }
}

/** Opens the state files and the store, creates the transport, and starts a member on them. */
async function startMemberDaemon(
  opened: OpenedRoster,
  data: DataDirectory,
  tls: WebSocketTls,
  options: DaemonOptions,
): Promise<Daemon> {
  const { config, inviter } = opened
  const key = config.networkKey === undefined ? undefined : readKeyFile(config.networkKey)
  if (key === undefined) assertLocalListeners(config.listen)
  const admission = key?.secrets ?? [
    secretWithoutNetworkKey(config.bootstrap.length > 0, options.log),
  ]
  const cluster = deriveClusterIdentity(key)
  const expectsFleet = config.bootstrapExpect !== undefined
  const roster = new FleetRoster(opened, { ...options, data })
  const allow = await AllowList.open(path.join(data.path, ALLOW_FILE), config.allow)
  if (config.adopt) await rehashStoreForNetworkKey(data, cluster, options.log)
  const book = await AddressBook.open(path.join(data.path, ADDRESS_BOOK_FILE), options.log)
  if (inviter !== undefined) book.markSeen(inviter.peer, [], inviter.addresses)
  const isPortOpen = opened.state !== undefined && config.listen.includes(ROSTER_LISTEN)
  if (isPortOpen)
    book.rememberListenPort(ROSTER_LISTEN, book.lastListenPort(ROSTER_LISTEN) ?? USUAL_PORT)
  const knowsPeers = config.bootstrap.length > 0 || book.size > 0 || config.discovery.mdns
  await book.close()
  const peerId = peerIdFromPrivateKey(data.identity).toString()
  // If there are two copies of a process, the core and the transport must tell the same one to stop.
  const nonce = createStartNonce()
  const self = { peer: peerId, name: config.name, release: VERSION }
  const leavesOnStop = config.members?.leaveOnStop === true
  const hasSetName = config.isNameSet === true || config.name !== hostname()
  const listOptions = {
    self: { ...self, leavesOnStop, hasSetName },
    hash: cluster.hash,
    forgetAfterMs: config.members?.forgetAfter,
    roster,
    awaitsFleet: await awaitsRestoredFleet(data, cluster.hash),
    onFleetKnown: () => void removeMarker(data.path, 'awaits-fleet').catch(() => undefined),
  }
  if (!listOptions.awaitsFleet) listOptions.onFleetKnown()
  const members = await Members.open(path.join(data.path, MEMBERS_FILE), listOptions, options.log)
  const hasPeers = knowsPeers || expectsFleet || members.census.expectsMembers()
  const engineOptions = {
    ...memberEngineOptions(config, createEngineEnvironment(cluster, peerId), {
      hasPeers,
      members: members.list,
      census: members.census,
    }),
    nonce,
    hasRoster: opened.state !== undefined,
    restoredAt: await readRestoredAt(data.path),
  }
  const spillPlan = planFirstSpill(config, data.path, options.log)
  const loaded = await loadEngine(data, engineOptions, options.log, spillPlan)
  const memory = new MemoryBudget(config.limits.memory, undefined, spillPlan?.disk)
  const tracker = new LeafNodeTracker({
    self: peerId,
    records: await LeafStatusRecords.loadFromFile(path.join(data.path, LEAVES_FILE), options.log),
    listed: () => roster.leaves(),
    isLeaf: (peer) => roster.grants.isLeaf(peer),
    adminOf: (leaf) => roster.network.leaves.adminOf(leaf),
    isReachable: (peer) => members.isReachable(peer),
    log: options.log,
  })
  const transport: FleetTransport = createLibp2pTransport({
    privateKey: data.identity,
    nonce,
    listen: config.listen,
    announce: config.announce,
    bootstrap: config.bootstrap,
    tls,
    ...(config.discovery.mdns ? { discovery: mdnsServiceName(cluster.id) } : {}),
    topic: `/hearsay/1/${toHex(toBinaryString(cluster.map))}`,
    admission,
    allows: (peer) => allow.allows(peer) && !roster.keepsOut(peer),
    roster: roster.network,
    ...(key && {
      leaves: {
        fingerprintKey: key.fingerprintKey,
        roster: roster.network.leaves,
        grants: roster.grants,
        sizeOf: (map) => maps.sizeLimitOf(map),
        impairments: () => {
          // Removed members may still reach each other.
          const partition = roster.wasRemoved || members.isPartitioned() ? 'cut-off' : undefined
          return (leaf) => fleet.leafFailoverReason(leaf) ?? partition
        },
        observer: tracker,
        hasLeaves: () => roster.hasMapsOrLeaves,
      },
    }),
    members,
    needsAllBootstrap: () => expectsFleet && isNewFleet([...members.list.entries()]),
    log: options.log,
    addressBookFile: path.join(data.path, ADDRESS_BOOK_FILE),
    namesFile: path.join(data.path, NAMES_FILE),
    memory: memory.requests,
    tuning: networkTuning(config),
  })
  const membership = new FleetAdmin({
    transport,
    bootstrap: config.bootstrap,
    allow,
    roster,
    members,
    key: key && { file: config.networkKey ?? '', key },
    log: options.log,
  })
  const maps = new RosterMaps({
    config,
    cluster,
    data: data.path,
    roster,
    network: transport,
    options: engineOptions,
    isGone: (peer) => {
      const entry = members.list.get(peer)
      return entry !== undefined && hasDeparted(entry)
    },
    log: options.log,
  })
  const fleet: MemberFleet = new MemberFleet({ config, transport, membership, maps, tracker })
  const resources = { servers: SERVERS, tls, memory, valueFile: spillPlan?.disk }
  const daemon = new RunningDaemon({ config, options, cluster, fleet, ...resources })
  const map = { name: DEFAULT_MAP, data, options: engineOptions, loaded, log: options.log }
  await daemon.start({ ...map, transport: transport.transportOf(DEFAULT_MAP), membership })
  return daemon
}

/** A leaf has no member list and no address book. Its `default` is a reader, with or without a grant. */
async function startLeafDaemon(
  opened: OpenedRoster,
  data: DataDirectory,
  tls: WebSocketTls,
  options: DaemonOptions,
): Promise<Daemon> {
  const { config, leafKey } = opened
  const { log } = options
  const cluster = deriveClusterIdentity(leafKey)
  const roster = new FleetRoster(opened, { ...options, data })
  const spillPlan = planFirstSpill(config, data.path, log)
  const memory = new MemoryBudget(config.limits.memory, undefined, spillPlan?.disk)
  const network = createLeafNetwork({
    privateKey: data.identity,
    fingerprintKey: leafKey!.fingerprintKey,
    roster: roster.network.leaves,
    grants: roster.grants,
    bootstrap: config.bootstrap,
    namesFile: path.join(data.path, NAMES_FILE),
    tls,
    log,
    memory: memory.requests,
    tuning: networkTuning(config),
  })
  const engineOptions: EngineOptions = {
    ...leafNodeEngineOptions(config, createEngineEnvironment(cluster, network.self)),
    nonce: createStartNonce(),
  }
  const parts = { config, roster, network, log }
  const maps = new RosterMaps({ ...parts, cluster, data: data.path, options: engineOptions })
  await maps.prepareStoreForRole(data, DEFAULT_MAP, 'reader')
  const loaded = await loadEngine(data, engineOptions, log, spillPlan)
  const fleet = new LeafNodeFleet({ ...parts, maps })
  const resources = { servers: SERVERS, tls, memory, valueFile: spillPlan?.disk }
  const daemon = new RunningDaemon({ config, options, cluster, fleet, ...resources })
  const map = { name: DEFAULT_MAP, data, options: engineOptions, loaded, log }
  await daemon.start({
    ...map,
    transport: network.transportOf(DEFAULT_MAP),
    membership: NO_MEMBERS,
  })
  return daemon
}

function createEngineEnvironment(cluster: Cluster, peerId: string): EngineEnvironment {
  const random = {
    bytes: (count: number) => randomBytes(count),
    float: () => randomBytes(6).readUIntBE(0, 6) / 2 ** 48,
  }
  return { cluster, peerId, peerHashOf: peerHash, random, earliestWall: EARLIEST_DATE }
}
