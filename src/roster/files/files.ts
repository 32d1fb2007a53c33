/**
 * The files of the *roster*, the fleet's signed list of machines and maps. Only their owner may read them.
 *
 * | name          | content                                                                                          |
 * |---------------|--------------------------------------------------------------------------------------------------|
 * | `roster.json` | the roster, the public admin key that verifies it, and the secrets of this daemon's join tickets |
 * | `network.key` | the cluster id and the secrets that members share, unless the setting `networkKey` names a file  |
 * | `leaf.key`    | the same without the secrets, on a *leaf*: a daemon that holds only some maps                    |
 * | `admin.key`   | the private key that signs the roster. It is optional, and is read again for each change         |
 *
 * A new admin key gets a new roster, the *successor*. The key's *lineage* is the chain of signed key changes before it.
 * Rules: docs/internals/admin-key.md
 */
import { existsSync } from 'node:fs'
import { readFile, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import * as z from 'zod'
import { formatNetworkKey, parseLeafKey, readKeyFile } from '../../config/key-file.ts'
import type { LeafKey, NetworkKey } from '../../config/key-file.ts'
import {
  ADMIN_KEY_FILE,
  LEAF_KEY_FILE,
  NETWORK_KEY_FILE,
  ROSTER_FILE,
} from '../../config/roster-settings.ts'
import { isPrivate, filePermissionAdvice, currentUserAndGroups } from '../../config/secret-file.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import { upgradeFormatForRoster } from '../../store/data-dir.ts'
import { errorCodeOf, syncDirectory, writeFileAtomic } from '../../store/durable-files.ts'
import { StateFile } from '../../store/state-file.ts'
import { withNewFacts } from './first-seen.ts'
import type { FirstSeen } from './first-seen.ts'
import { TICKET_ADDRESSES_MAX } from '../records/limits.ts'
import type { Lineage } from '../records/lineage.ts'
import { keptChanges } from '../records/lost-changes.ts'
import { formatAdminKey, hasKeyOf, parseAdminLineage, parsePrivateKey } from './private-key-file.ts'
import { Losses, LostChange, TicketId } from '../records/records.ts'
import { Roster } from '../records/roster.ts'
import { hashOf, keyFromText, keyToText, Signed } from '../records/signed.ts'
import { decodeText, readTextFile } from '../../util/decode-text.ts'

const KEY_FILE_MODE = 0o600

const Content = z.object({
  version: z.literal(1),
  admin: z.hex().length(64),
  /**
   * The network key was created with this roster, and has a new cluster id. The next start must then accept the
   * existing store, although that has the previous id. This is unrelated to a change of the admin key.
   */
  adopts: z.boolean(),
  /**
   * The ids of the tickets with which this daemon has joined, or which it has ignored because it was a member already.
   * The settings may still name such a ticket, which must not cause another join.
   */
  joinedWith: z.array(TicketId),
  ticketAddresses: z.array(z.string()).max(TICKET_ADDRESSES_MAX).optional(),
  pendingTicket: TicketId.optional(),
  wasRemoved: z.literal(true).optional(),
  firstSeen: z.record(z.string(), z.number()).optional(),
  losses: Losses.optional(),
  keptOut: z.array(z.string()).optional(),
  lostChanges: z.array(LostChange).optional(),
  lacksLineage: z.literal(true).optional(),
  secrets: z.record(TicketId, z.hex()),
  records: z.array(Signed),
  receipts: z.array(Signed),
})

export interface RosterState {
  roster: Roster
  adopts: boolean
  joinedWith: string[]
  /** The addresses in the tickets of `joinedWith`, the latest first. The daemon can always look for its fleet there. */
  ticketAddresses?: string[] | undefined
  /** A ticket of `joinedWith` whose issuer did not answer. It is tried again at the next start. */
  pendingTicket?: string | undefined
  /** A member has said that this daemon was removed. A join or a new roster clears the flag. */
  wasRemoved?: true | undefined
  /**
   * When each machine and each right to a map first appeared in this file. A key change can leave out what a thief has
   * added since a given time. A leaf keeps no such times.
   */
  firstSeen?: FirstSeen | undefined
  /**
   * The changes, such as removals, that this daemon or a reporting peer knew and that the roster lacks
   * (A8 report-losses). The operator may have restored or dismissed some of them since.
   */
  lostChanges?: LostChange[] | undefined
  /** The roster was created from an `admin.key` that did not say whether it has a lineage (A15 tolerant-key-files). */
  lacksLineage?: true | undefined
  /** The admin key that this member gave up, if two key changes were concurrent. Its receipt announces that. */
  losses?: Losses | undefined
  /**
   * The peers that this daemon refuses although the roster lists them, because an earlier roster had removed them.
   * `keptOutPeers` filters out those that the operator has decided on.
   */
  keptOut?: PeerId[] | undefined
  /** The secrets of the join tickets that this daemon has issued or become responsible for, by id, the oldest first. */
  secrets: Map<string, string>
}

export class RosterFiles {
  readonly #roster: StateFile<RosterState>
  readonly #directory: string
  readonly #nextAdminKey: string
  readonly networkKey: string
  readonly leafKey: string
  readonly adminKey: string

  constructor(directory: string) {
    this.#roster = new StateFile(path.join(directory, ROSTER_FILE), { decode, encode })
    this.networkKey = path.join(directory, NETWORK_KEY_FILE)
    this.#directory = directory
    this.leafKey = path.join(directory, LEAF_KEY_FILE)
    this.adminKey = path.join(directory, ADMIN_KEY_FILE)
    this.#nextAdminKey = path.join(directory, 'admin.next.key')
  }

  /** Undefined if there is no file. Throws BAD_ROSTER. */
  async read(): Promise<RosterState | undefined> {
    const state = await this.#roster.read((cause) => {
      // The cause is omitted, because a parser's message may quote the file, which has secrets.
      throw this.unusableRosterError(`cannot be read (${errorCodeOf(cause) ?? 'it is damaged'})`)
    })
    // A file of an older release has no `firstSeen`, so its entries are dated by the file's modification time.
    if (state !== undefined && state.firstSeen === undefined)
      this.#noteNewFacts(state, Math.floor((await stat(this.#roster.path)).mtimeMs))
    return state
  }

  #noteNewFacts(state: RosterState, now: number): void {
    if (!existsSync(this.leafKey))
      state.firstSeen = withNewFacts(state.firstSeen, state.roster, now)
  }

  unusableRosterError(what: string): HearsayError {
    return new HearsayError(
      'BAD_ROSTER',
      `the roster ${this.#roster.path} ${what}. Without it, removed machines could connect again. Restore it, or start once ` +
        'with --join and a new ticket',
    )
  }

  /** Saves the state as of this call, or a later one. Throws STORE_FAILED. */
  async write(state: RosterState): Promise<void> {
    try {
      // The version of the data directory is raised first, so that it never says less than the roster has.
      if (state.roster.maps.isUsed) await upgradeFormatForRoster(this.#directory, true)
      this.#noteNewFacts(state, Date.now())
      await this.#roster.write(state)
    } catch (cause) {
      throw writeFailedError(this.#roster.path, cause)
    }
  }

  writeLeafKey(text: string): Promise<void> {
    return writeSecretKeyFile(this.leafKey, text)
  }

  /** Undefined if the file is missing or damaged. */
  readLeafKey(): Promise<LeafKey | undefined> {
    return readFile(this.leafKey, 'utf8').then(parseLeafKey, () => undefined)
  }

  writeNetworkKey(text: string): Promise<void> {
    return writeSecretKeyFile(this.networkKey, text)
  }

  /** Writes `network.key` unless it exists. Throws BAD_KEY_FILE if the existing file cannot be used. */
  async createNetworkKey(key: NetworkKey): Promise<void> {
    if (existsSync(this.networkKey)) readKeyFile(this.networkKey)
    else await this.writeNetworkKey(formatNetworkKey(key))
  }

  /** Whether `admin.key` belongs to this roster, and not to an earlier one. */
  hasAdminKey(roster: Roster): boolean {
    return holdsKeyOf(this.adminKey, roster)
  }

  /** Whether the key was changed on another machine, and `admin.key` is still an earlier one. */
  hasOldAdminKey(roster: Roster): boolean {
    return roster.lineage.length > 0 && existsSync(this.adminKey) && !this.hasAdminKey(roster)
  }

  /** The file includes the lineage, so that a roster can be created again from this file alone (A1 lineage-first). */
  writeAdminKey(
    key: PrivateKey,
    lineage: Lineage | undefined,
    file = this.adminKey,
  ): Promise<void> {
    return writeSecretKeyFile(file, formatAdminKey(key, lineage))
  }

  /**
   * The lineage in `admin.key`, which is empty for a fleet's first key. It is undefined if it is unknown, as when only
   * the line with the key was kept. Throws NO_ADMIN_KEY.
   */
  async readLineage(key: PrivateKey): Promise<Lineage | undefined> {
    const lineage = await parseAdminLineage(readTextFile(this.adminKey), key)
    if (lineage !== 'damaged') return lineage === 'missing' ? undefined : lineage
    const message = `the lineage in ${this.adminKey} is damaged: use an unchanged copy, or keep only the line with the key`
    throw new HearsayError('NO_ADMIN_KEY', message)
  }

  /**
   * Saves the new key as `admin.next.key`, and then the successor. After a crash at any point, `settleAdminKey` leaves
   * the directory with one roster and the matching key. Throws STORE_FAILED.
   */
  async writeSuccessor(state: RosterState, key: PrivateKey): Promise<void> {
    await this.writeAdminKey(key, state.roster.lineage, this.#nextAdminKey)
    await this.write(state)
  }

  /**
   * Renames `admin.next.key` to `admin.key` if the key belongs to `roster`. Otherwise a crash came before that key's
   * roster was saved, and the file is deleted. Throws STORE_FAILED.
   */
  async settleAdminKey(roster: Roster): Promise<void> {
    const next = this.#nextAdminKey
    if (!existsSync(next)) return
    await (holdsKeyOf(next, roster) ? rename(next, this.adminKey) : rm(next))
      .then(() => syncDirectory(this.#directory))
      .catch((cause: unknown) => {
        throw writeFailedError(this.adminKey, cause)
      })
  }

  /** Throws NO_ADMIN_KEY. */
  readAdminKey({ admin }: Roster): Promise<PrivateKey> {
    return this.#readKey(admin, (what) => `only the admin key can change the roster, and ${what}`)
  }

  /** The key in the file, whichever roster it belongs to. Undefined if there is no file. Throws NO_ADMIN_KEY. */
  async findAdminKey(): Promise<PrivateKey | undefined> {
    if (!existsSync(this.adminKey)) return undefined
    return this.#readKey(
      undefined,
      (what) =>
        `${what}. To overwrite that admin key with a new one: "hearsay fleet init --new-key"`,
    )
  }

  async #readKey(admin: PublicKey | undefined, say: (what: string) => string): Promise<PrivateKey> {
    const file = this.adminKey
    const refuse = (what: string): HearsayError => new HearsayError('NO_ADMIN_KEY', say(what))
    const [found, text] = await Promise.all([stat(file), readFile(file).then(decodeText)]).catch(
      (error: unknown) => {
        if (errorCodeOf(error) !== 'ENOENT')
          throw refuse(`${file} cannot be read (${errorCodeOf(error) ?? (error as Error).message})`)
        throw refuse(
          `this machine does not have it: use the machine that began the fleet, or copy its admin.key to ${file}`,
        )
      },
    )
    if (!isPrivate(found, currentUserAndGroups())) {
      throw refuse(`other users can read or change ${file}; ${filePermissionAdvice(file, found)}`)
    }
    const key = await parsePrivateKey(text, admin)
    if (key !== undefined) return key
    const isIntact = admin !== undefined && (await parsePrivateKey(text, undefined)) !== undefined
    throw refuse(
      isIntact
        ? `${file} is the key of another roster than this member has. If the key was changed on another machine, copy the current admin.key here. If it is the current one, "hearsay doctor" says what to do`
        : `${file} is damaged`,
    )
  }
}

function holdsKeyOf(file: string, { admin }: Roster): boolean {
  try {
    return hasKeyOf(readTextFile(file), admin)
  } catch {
    return false
  }
}

/**
 * The text of a roster file for a backup. It omits the ticket secrets, and the state that a daemon restored from the
 * backup does not need.
 */
export function formatRosterCopy({
  roster,
  firstSeen,
  lostChanges,
  joinedWith,
}: RosterState): string {
  return encode({
    roster,
    firstSeen,
    lostChanges,
    adopts: false,
    joinedWith,
    secrets: new Map(),
  })
}

/** The inverse of `formatRosterCopy`. */
export const parseRosterCopy = (text: string): RosterState => decode(JSON.parse(text))

function decode(json: unknown): RosterState {
  const { checksum, ...content } = json as { checksum: unknown }
  // The checksum stands in for the signatures, which take seconds to verify in a large roster.
  if (checksum !== hashOf(JSON.stringify(content))) throw new Error('its checksum is wrong')
  const { version: _, admin, secrets, records, receipts, ...rest } = Content.parse(content)
  const roster = new Roster(keyFromText(admin), { records, receipts })
  return { roster, ...rest, secrets: new Map(Object.entries(secrets)) }
}

function encode(state: RosterState): string {
  const { roster, adopts, joinedWith, ticketAddresses, pendingTicket, wasRemoved, secrets } = state
  const content: z.infer<typeof Content> = {
    version: 1,
    admin: keyToText(roster.admin),
    adopts,
    joinedWith,
    ticketAddresses,
    pendingTicket,
    wasRemoved,
    firstSeen: state.firstSeen,
    losses: state.losses,
    keptOut: state.keptOut,
    lostChanges: state.lostChanges && keptChanges(state),
    lacksLineage: state.lacksLineage,
    secrets: Object.fromEntries(secrets),
    records: roster.recordsMissingFrom([]).map(({ signed }) => signed),
    receipts: roster.removalReceiptsSince(0),
  }
  return `${JSON.stringify({ ...content, checksum: hashOf(JSON.stringify(content)) })}\n`
}

function writeSecretKeyFile(file: string, text: string): Promise<void> {
  return writeFileAtomic(file, text, KEY_FILE_MODE).catch((cause: unknown) => {
    throw writeFailedError(file, cause)
  })
}

function writeFailedError(file: string, cause: unknown): HearsayError {
  const message = `${file} cannot be written: ${(cause as Error).message}`
  return new HearsayError('STORE_FAILED', message, { cause })
}
