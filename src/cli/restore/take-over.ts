/** `restore --take-over`: a data directory gets the roster and the keys of a backup, and the place of the member that made it. */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { generateKeyPair, privateKeyFromProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { BackupManifest } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { formatNetworkKey, readKeptKeyFile, toHex } from '../../config/key-file.ts'
import type { NetworkKey } from '../../config/key-file.ts'
import { ROSTER_FILE } from '../../config/roster-settings.ts'
import { HearsayError } from '../../errors.ts'
import { RosterFiles } from '../../roster/files/files.ts'
import type { RosterState } from '../../roster/files/files.ts'
import { toNamedPeer } from '../../roster/first-records.ts'
import { Lineage } from '../../roster/records/lineage.ts'
import { keyToText } from '../../roster/records/signed.ts'
import { describePlan } from '../../roster/admin/key-views.ts'
import {
  parseAdminLineage,
  parseCertified,
  parsePrivateKey,
} from '../../roster/files/private-key-file.ts'
import { prepareRecovery } from '../../roster/admin/recovery.ts'
import {
  planRecoveryOf,
  stateOfBareBackup,
  stateToTakeOver,
  takeOverByRecovery,
  takeOverWithKey,
  takeOverWithLaterKey,
} from '../../roster/admin/take-over.ts'
import type { Handover } from '../../roster/admin/take-over.ts'
import { redeemableTickets } from '../../roster/tickets/tickets.ts'
import { readBackupIdentity } from '../../store/backup-dir.ts'
import { upgradeFormatForRoster } from '../../store/data-dir.ts'
import type { DataDirectory } from '../../store/data-dir.ts'
import { formatPeerNames, LACKS_LINEAGE } from '../../text/roster.ts'
import { formatKeyChangePlan, readRecoveryKey } from '../commands/admin-key.ts'
import { mapNameOf } from './manifests.ts'
import { prepareRecoveryInPlace } from './recover-in-place.ts'
import type { TakeOver } from './rejoin.ts'
import { decodeText } from '../../util/decode-text.ts'
import { describeFileError } from '../../config/yaml-file.ts'

export interface TakeOverOptions {
  networkKey?: string
  adminKey?: string
  recoveryKey?: string
  without?: string[]
  withIdentity?: boolean
}

/** Signs the roster of the new daemon. */
type Signing = (
  handover: Handover,
) => Promise<{ state: RosterState; key?: PrivateKey; notes: string[] }>

const refusal = (what: string): HearsayError =>
  new HearsayError('BAD_ARGUMENT', `--take-over: ${what}`)

/**
 * Checks everything, and changes nothing. A key of a flag counts first, then one in the data directory, then one in the backup.
 * @param data a dry run may have none
 */
export async function prepareTakeOver(
  backup: string,
  manifests: readonly BackupManifest[],
  data: string | undefined,
  options: TakeOverOptions,
): Promise<TakeOver> {
  const { peerId, cluster, role } = manifests[0]!
  const from = new RosterFiles(backup)
  const to = data === undefined ? undefined : new RosterFiles(data)
  const restored = await from.read().catch((cause: unknown) => {
    throw new HearsayError(
      'STORE_DAMAGED',
      `the roster in the backup ${backup} cannot be read. Use another one`,
      { cause },
    )
  })
  const old =
    restored === undefined
      ? toNamedPeer(peerId, manifests[0]!.name)
      : restored.roster.members().find(({ peer }) => peer === peerId)
  if (old === undefined || (role ?? 'member') !== 'member')
    throw refusal(`${backup} is not the backup of a member that its roster lists`)
  const backedUp = new Set(manifests.map(mapNameOf))
  const listed = [DEFAULT_MAP, ...(restored?.roster.maps.sizeLimitsByMap.keys() ?? [])]
  const lackingMaps = listed.filter((name) => !backedUp.has(name))
  if (data !== undefined && existsSync(path.join(data, ROSTER_FILE))) {
    const { recoveryKey, without = [] } = options
    const self = await readPeerId(data)
    if (recoveryKey === undefined || restored === undefined || self === undefined)
      throw refusal(
        `${data} has a roster, which may be newer than the backup: leave the flag out, or use an empty directory. To undo a theft there, give --recovery-key FILE and a backup with a roster`,
      )
    const parts = { backup: restored, data, files: to!, self, recoveryKey, without }
    return Object.assign(await prepareRecoveryInPlace(parts), { lackingMaps })
  }
  const fileOf = (key: 'networkKey' | 'adminKey'): string | undefined =>
    options[key] ?? [to?.[key], from[key]].find((file) => file !== undefined && existsSync(file))
  const networkKey = readNetworkKey(fileOf('networkKey'), cluster)
  const before = restored && stateToTakeOver(restored, old.peer)
  const sign = await (before === undefined
    ? signingWithoutRoster(manifests, fileOf('adminKey'), options)
    : options.recoveryKey === undefined
      ? signingWithAdminKey(before, fileOf('adminKey'), options)
      : signingWithRecoveryKey(before, old, options.recoveryKey, options.without ?? []))
  const notes: string[] = []
  const signFor = async (self: string): ReturnType<Signing> => {
    if (self !== peerId && (before?.roster.membershipOf(self) ?? 'unlisted') !== 'unlisted')
      throw refusal(
        `${data} has the identity of another machine of the fleet: use an empty directory`,
      )
    const signed = await sign({ old, self, now: Date.now() })
    notes.push(...signed.notes)
    return signed
  }
  const rehearse = async (): Promise<void> => {
    const own = options.withIdentity === true ? peerId : data && (await readPeerId(data))
    await signFor(own ?? peerIdOf(await generateKeyPair('Ed25519')))
  }
  const finish = async ({ identity }: DataDirectory): Promise<void> => {
    const { state, key } = await signFor(peerIdOf(identity))
    await to!.writeNetworkKey(formatNetworkKey(networkKey))
    if (key !== undefined)
      await to!.writeAdminKey(key, state.lacksLineage ? undefined : state.roster.lineage)
    await to!.write(state)
    await upgradeFormatForRoster(data!, state.roster.maps.isUsed)
  }
  return {
    name: old.name,
    knowsMembers: before !== undefined,
    lackingMaps,
    notes,
    rehearse,
    finish,
  }
}

const peerIdOf = (identity: PrivateKey): string => peerIdFromPrivateKey(identity).toString()

/** Undefined if the directory has no identity yet. Opening it as a data directory would make one. */
async function readPeerId(data: string): Promise<string | undefined> {
  const identity = await readBackupIdentity(data)
  try {
    return identity && peerIdOf(privateKeyFromProtobuf(identity))
  } catch (cause) {
    throw new HearsayError('STORE_DAMAGED', `the identity file in ${data} is damaged`, { cause })
  }
}

function readNetworkKey(file: string | undefined, cluster: string): NetworkKey {
  if (file === undefined)
    throw refusal(
      'the backup was made without --with-secrets: give --network-key FILE, and --admin-key FILE or --recovery-key FILE',
    )
  const key = readKeptKeyFile(file)
  if (toHex(key.clusterId) !== cluster) throw refusal(`${file} is the key of another fleet`)
  return key
}

async function signingWithRecoveryKey(
  before: RosterState,
  old: Handover['old'],
  file: string,
  without: readonly string[],
): Promise<Signing> {
  const recovery = await prepareRecovery(before.roster, await readRecoveryKey(file))
  // This checks the names before anything is restored.
  try {
    planRecoveryOf(before, without, { old, self: '', now: Date.now() })
  } catch (cause) {
    if (!(cause instanceof HearsayError) || cause.code !== 'UNKNOWN_PEER') throw cause
    // The usual advice needs a running daemon.
    const message = `--without: the backup does not list each of ${without.join(', ')}. A machine that has joined after the backup is left out anyway`
    throw new HearsayError('UNKNOWN_PEER', message, { cause })
  }
  return async (handover) => {
    const plan = planRecoveryOf(before, without, handover)
    const described = describePlan(before, plan, [])
    // The new machine is kept under the same name.
    const members = described.leftOut.members.map((one) =>
      one.peer === old.peer ? { ...one, name: `${one.name} (the old machine)` } : one,
    )
    const leftOut = { ...described.leftOut, members }
    const notes = [
      ...formatKeyChangePlan({ ...described, leftOut, unheard: [] }, handover.now),
      'The data directory gets a new admin.key. When the machines are back, "hearsay fleet review" lists what they knew and the backup lacks',
    ]
    const key = await generateKeyPair('Ed25519')
    return {
      state: await takeOverByRecovery(before, plan, recovery, key, handover.now),
      key,
      notes,
    }
  }
}

async function signingWithAdminKey(
  before: RosterState,
  file: string | undefined,
  { withIdentity = false }: TakeOverOptions,
): Promise<Signing> {
  const { roster } = before
  if (file === undefined) {
    if (roster.recoveryKey === undefined)
      throw refusal('the backup has no admin key: give --admin-key FILE or --recovery-key FILE')
    return ({ old }) => {
      const command = `hearsay fleet rotate-key --recovery-key FILE${withIdentity ? '' : ` --without ${old.name}`}`
      return Promise.resolve({
        state: before,
        notes: [`It has no admin key, so then run "${command}"`],
      })
    }
  }
  const { key, lineage } = await readAdminKey(file)
  if (key.publicKey.equals(roster.admin)) {
    return async (handover) => {
      const state = await takeOverWithKey(before, key, handover)
      const open = redeemableTickets(state.roster, handover.now)
      const note = `Open tickets in the backup: ${formatPeerNames(open)}. If you have revoked one since, repeat "hearsay remove --ticket NAME": until a machine connects that knows, it admits`
      return { state, key, notes: open.length === 0 ? [] : [note] }
    }
  }
  if (lineage === 'missing' || lineage === 'damaged')
    throw refusal(
      `${file} is not the admin key of the backup. If it is a later one, its line "lineage:" is ${lineage}: use the whole file, or give --recovery-key FILE`,
    )
  if (!lineage.outranks(roster.lineage))
    throw refusal(`${file} is the key of another fleet, or was replaced before the backup`)
  const note =
    'The admin key was changed after the backup, so the grants and tickets return with the first machine that has adopted it'
  return async (handover) => ({
    state: await takeOverWithLaterKey(before, key, lineage, handover),
    key,
    notes: [note],
  })
}

/** The peers bring the roster, as they do for a later key. */
async function signingWithoutRoster(
  manifests: readonly BackupManifest[],
  file: string | undefined,
  { recoveryKey }: TakeOverOptions,
): Promise<Signing> {
  const maps = manifests.flatMap(({ mapName: name, bytesMax }) =>
    name && bytesMax ? [{ name, bytesMax }] : [],
  )
  if (recoveryKey !== undefined) {
    const text = await readRecoveryKey(recoveryKey)
    const key = await parsePrivateKey(text)
    const base = key && (await parseCertified(text, key))
    if (key === undefined || base === undefined)
      throw refusal(
        `the backup has no roster, so it needs the whole file of the recovery key, and ${recoveryKey} is damaged or lacks its line "lineage:"`,
      )
    return async (handover) => {
      const admin = await generateKeyPair('Ed25519')
      // The roster of this state is never saved, so any key may sign it.
      const before = await stateOfBareBackup(admin, handover.old, maps)
      const plan = planRecoveryOf(before, [], handover)
      const state = await takeOverByRecovery(before, plan, { key, base }, admin, handover.now)
      return {
        state,
        key: admin,
        notes: [
          'The backup has no roster, so no machine is listed. When they have dialled, let them in with "hearsay fleet review"',
        ],
      }
    }
  }
  if (file === undefined)
    throw refusal(
      'the backup has no roster: give the current --admin-key FILE, or --recovery-key FILE',
    )
  const { key, lineage } = await readAdminKey(file)
  if (lineage === 'damaged') throw refusal(`the lineage in ${file} is damaged`)
  const isBare = lineage === 'missing'
  return async (handover) => {
    const before = await stateOfBareBackup(key, handover.old, maps)
    const known = isBare ? new Lineage(keyToText(key.publicKey), []) : lineage
    const state = await takeOverWithLaterKey(before, key, known, handover)
    if (isBare) state.lacksLineage = true
    return { state, key, notes: isBare ? [LACKS_LINEAGE] : [] }
  }
}

async function readAdminKey(file: string) {
  const text = await readFile(file)
    .then(decodeText)
    .catch((error: unknown) => {
      throw refusal(`${file}: ${describeFileError(error)}`)
    })
  const key = await parsePrivateKey(text)
  if (key === undefined) throw refusal(`${file} is damaged`)
  if ((await parseCertified(text, key)) !== undefined)
    throw refusal(`${file} is a recovery key: give it as --recovery-key`)
  return { key, lineage: await parseAdminLineage(text, key) }
}
