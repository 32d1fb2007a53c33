/**
 * The files of a roster in the data directory. Only their owner may read them.
 *
 * | name          | what                                                                             |
 * |---------------|----------------------------------------------------------------------------------|
 * | `roster.json` | admin public key, records, receipts, and the secrets of this daemon's tickets    |
 * | `network.key` | the key file, unless the setting `networkKey` names another                      |
 * | `leaf.key`    | on a leaf, instead of that: the key file without its secrets                     |
 * | `admin.key`   | the admin key, on admin machines. It is read for each change, so it may be absent |
 */
import { existsSync, readFileSync } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import path from 'node:path'
import { privateKeyFromRaw, publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import * as z from 'zod'
import { formatNetworkKey, parseLeafKey, readKeyFile } from '../config/key-file.ts'
import type { LeafKey, NetworkKey } from '../config/key-file.ts'
import { LEAF_KEY_FILE, NETWORK_KEY_FILE, ROSTER_FILE } from '../config/roster-settings.ts'
import { isPrivate, filePermissionAdvice, currentUserAndGroups } from '../config/secret-file.ts'
import { HearsayError } from '../errors.ts'
import { upgradeFormatForRoster } from '../store/data-dir.ts'
import { errorCodeOf, writeFileAtomic } from '../store/durable-files.ts'
import { StateFile } from '../store/state-file.ts'
import { TICKET_ADDRESSES_MAX } from './limits.ts'
import { TicketId } from './records.ts'
import { Roster } from './roster.ts'
import { hashOf, sign, Signed, verify } from './signed.ts'

const KEY_FILE_MODE = 0o600

const Content = z.object({
  version: z.literal(1),
  admin: z.hex().length(64),
  /** The daemon had no network key at `fleet init`, and its store has not been adopted since. */
  adopts: z.boolean(),
  /** The tickets with which this daemon has joined, or which it has ignored as a member. A setting may still name one. */
  joinedWith: z.array(TicketId),
  /** Version 0.3.0 drops `ticketAddresses` and `pendingTicket`. */
  ticketAddresses: z.array(z.string()).max(TICKET_ADDRESSES_MAX).optional(),
  pendingTicket: TicketId.optional(),
  /** Releases up to 0.5.0 drop it. */
  wasRemoved: z.literal(true).optional(),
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
  /** A ticket of `joinedWith` whose inviter did not answer. It is tried again at the next start. */
  pendingTicket?: string | undefined
  /** A member has said that this daemon was removed. Only a join ends that. */
  wasRemoved?: true | undefined
  /** The secrets of the tickets that this daemon has made or taken over, by ticket id, the oldest first. */
  secrets: Map<string, string>
}

export class RosterFiles {
  readonly #roster: StateFile<RosterState>
  readonly #directory: string
  readonly networkKey: string
  readonly leafKey: string
  readonly adminKey: string

  constructor(directory: string) {
    this.#roster = new StateFile(path.join(directory, ROSTER_FILE), { decode, encode })
    this.networkKey = path.join(directory, NETWORK_KEY_FILE)
    this.#directory = directory
    this.leafKey = path.join(directory, LEAF_KEY_FILE)
    this.adminKey = path.join(directory, 'admin.key')
  }

  /** Undefined if there is no file. Throws BAD_ROSTER. */
  read(): Promise<RosterState | undefined> {
    return this.#roster.read((cause) => {
      // The messages of the parsers quote the file, which has secrets.
      throw this.unusableRosterError(`cannot be read (${errorCodeOf(cause) ?? 'it is damaged'})`)
    })
  }

  unusableRosterError(what: string): HearsayError {
    return new HearsayError(
      'BAD_ROSTER',
      `the roster ${this.#roster.path} ${what}. Without it, removed machines could connect again. Restore it, or start once ` +
        'with --join and a new ticket',
    )
  }

  /** Saves at least what the state has at the call. Throws STORE_FAILED. */
  async write(state: RosterState): Promise<void> {
    try {
      // The format comes first, so that 0.3.0 never runs on a roster with leaves or maps
      // (L3 leaf-prerequisites).
      if (state.roster.maps.isUsed) await upgradeFormatForRoster(this.#directory, true)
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

  /** Keeps a key file that exists. Throws BAD_KEY_FILE if that one cannot be used. */
  async createNetworkKey(key: NetworkKey): Promise<void> {
    if (existsSync(this.networkKey)) readKeyFile(this.networkKey)
    else await this.writeNetworkKey(formatNetworkKey(key))
  }

  /** Whether `admin.key` belongs to this roster, and not to an earlier one. A private key ends with its public key. */
  hasAdminKey({ admin }: Roster): boolean {
    try {
      return readFileSync(this.adminKey, 'utf8').includes(Buffer.from(admin.raw).toString('hex'))
    } catch {
      return false
    }
  }

  writeAdminKey(key: PrivateKey): Promise<void> {
    const head = '# The admin key of a hearsay fleet. Whoever has it can add and remove members.'
    return writeSecretKeyFile(this.adminKey, `${head}\n${Buffer.from(key.raw).toString('hex')}\n`)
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
    const [found, text] = await Promise.all([stat(file), readFile(file, 'utf8')]).catch(
      (error: unknown) => {
        if (errorCodeOf(error) !== 'ENOENT')
          throw refuse(`${file} cannot be read (${errorCodeOf(error)})`)
        throw refuse(
          `this machine does not have it: use the machine that began the fleet, or copy its admin.key to ${file}`,
        )
      },
    )
    if (!isPrivate(found, currentUserAndGroups())) {
      throw refuse(`other users can read or change ${file}; ${filePermissionAdvice(file, found)}`)
    }
    try {
      const key = privateKeyFromRaw(Buffer.from(/^[0-9a-f]{128}$/m.exec(text)?.[0] ?? '', 'hex'))
      // A key with a damaged private half can be decoded, and would sign records that no member takes.
      await verify(admin ?? key.publicKey, 'record', await sign(key, 'record', {}))
      return key
    } catch {
      throw refuse(
        `${file} is damaged${admin === undefined ? '' : ', or is the key of another roster'}`,
      )
    }
  }
}

function decode(json: unknown): RosterState {
  const { checksum, ...content } = json as { checksum: unknown }
  // The checksum stands in for the signatures, which take seconds to verify in a large roster.
  if (checksum !== hashOf(JSON.stringify(content))) throw new Error('its checksum is wrong')
  const { version: _, admin, secrets, records, receipts, ...rest } = Content.parse(content)
  const roster = new Roster(publicKeyFromRaw(Buffer.from(admin, 'hex')), { records, receipts })
  return { roster, ...rest, secrets: new Map(Object.entries(secrets)) }
}

function encode(state: RosterState): string {
  const { roster, adopts, joinedWith, ticketAddresses, pendingTicket, wasRemoved, secrets } = state
  const content: z.infer<typeof Content> = {
    version: 1,
    admin: Buffer.from(roster.admin.raw).toString('hex'),
    adopts,
    joinedWith,
    ticketAddresses,
    pendingTicket,
    wasRemoved,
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
