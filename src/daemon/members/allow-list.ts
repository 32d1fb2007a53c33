/**
 * The allow list: which peers may connect to this daemon. They also need a secret of the fleet.
 *
 * Without a list every peer with a secret may connect. With a list only the peers on it may. Others are refused at the end
 * of the handshake, and existing connections with them are closed at once. Gossip that they wrote is ignored and not passed
 * on, whoever sends it. What a member wrote while it was allowed stays, and repair still copies it: if one daemon had these
 * dots and another refused them, the two could never agree again. So a peer must be removed on every daemon.
 *
 * The list is the setting `allow`, plus the peers that were added and minus those that were removed while the daemon ran.
 * These changes are in a file in the data directory. They are synced before they take effect, so that a removed peer stays
 * removed. If the file cannot be read, the daemon does not start: without it, removed peers could connect again. The file
 * has a checksum, because a peer id with one wrong bit is usually another valid peer id.
 *
 * Every daemon has its own list.
 */
import { crc32 } from 'node:zlib'
import * as z from 'zod'

import type { AllowView } from '../../api/membership.ts'
import type { AllowChange } from '../../api/requests.ts'
import { HearsayError } from '../../errors.ts'
import { isPeerId } from '../../net/address/addresses.ts'
import type { PeerId } from '../../net/transport.ts'
import { permissionErrorAdvice, isPermissionError } from '../../store/durable-files.ts'
import { StateFile } from '../../store/state-file.ts'

/** Peers in the file: more than any fleet has, and about 250 KiB on disk. */
const PEERS_MAX = 4096
const VERSION = 1

const peers = z.array(z.string().refine(isPeerId, 'not a peer id')).max(PEERS_MAX)
const AllowFile = z.strictObject({
  version: z.literal(VERSION),
  /** Whether there is a list although the configuration has none. */
  inForce: z.boolean(),
  added: peers,
  removed: peers,
  /** CRC-32 of the other fields, hexadecimal digits. */
  checksum: z.string(),
})

type AllowFileContent = Omit<z.infer<typeof AllowFile>, 'checksum'>

interface Overrides {
  inForce: boolean
  added: ReadonlySet<PeerId>
  removed: ReadonlySet<PeerId>
}

const NO_OVERRIDES: Overrides = { inForce: false, added: new Set(), removed: new Set() }

export class AllowList {
  readonly #file: StateFile<Overrides>
  readonly #configured: ReadonlySet<PeerId> | undefined
  #overrides: Overrides
  #writing: Promise<unknown> = Promise.resolve()

  private constructor(
    file: StateFile<Overrides>,
    configured: readonly PeerId[] | undefined,
    overrides: Overrides,
  ) {
    this.#file = file
    this.#configured = configured === undefined ? undefined : new Set(configured)
    this.#overrides = overrides
  }

  /** `configured` is absent if the configuration has no list. Throws BAD_ALLOW_LIST. */
  static async open(path: string, configured: readonly PeerId[] | undefined): Promise<AllowList> {
    const file = new StateFile(path, { decode, encode })
    const overrides = await file.read((cause) => {
      throw badFileError(path, cause)
    })
    return new AllowList(file, configured, overrides ?? NO_OVERRIDES)
  }

  get isInForce(): boolean {
    return this.#configured !== undefined || this.#overrides.inForce
  }

  allows(peer: PeerId): boolean {
    return !this.isInForce || this.#isListed(peer)
  }

  #isListed(peer: PeerId): boolean {
    const { added, removed } = this.#overrides
    if (removed.has(peer)) return false
    return added.has(peer) || this.#configured?.has(peer) === true
  }

  currentState(): AllowView {
    const { added, removed } = this.#overrides
    const configured = [...(this.#configured ?? [])]
    const named = [...new Set([...configured, ...added])].filter((peer) => this.#isListed(peer))
    return {
      inForce: this.isInForce,
      peers: named.map((peer) => ({
        peer,
        from: this.#configured?.has(peer) === true ? 'configuration' : 'command',
      })),
      removed: configured.filter((peer) => removed.has(peer)),
    }
  }

  /**
   * Changes are made one after the other. Each is on disk when its promise resolves. Throws BAD_ARGUMENT,
   * ALLOW_LIST_NOT_IN_FORCE.
   */
  change(change: AllowChange, linked: () => readonly PeerId[]): Promise<void> {
    const done = this.#writing.then(() => this.#apply(change, linked()))
    this.#writing = done.catch(() => undefined)
    return done
  }

  async #apply(change: AllowChange, linked: readonly PeerId[]): Promise<void> {
    const overrides =
      'off' in change
        ? this.#overridesForAllowAll()
        : this.#configOverridesAfterChange(change, linked)
    if (overrides.added.size + overrides.removed.size > PEERS_MAX) {
      throw new HearsayError('BAD_ARGUMENT', `an allow list has at most ${PEERS_MAX} peers`)
    }
    try {
      await this.#file.write(overrides)
    } catch (cause) {
      const message = `the allow list was not changed, because ${this.#file.path} cannot be written: ${(cause as Error).message}`
      throw new HearsayError('STORE_FAILED', message, { cause })
    }
    this.#overrides = overrides
  }

  #configOverridesAfterChange(
    change: Exclude<AllowChange, { off: true }>,
    linked: readonly PeerId[],
  ): Overrides {
    const add = [...(change.add ?? []), ...(change.addLinked === true ? linked : [])]
    const remove = change.remove ?? []
    for (const peer of [...add, ...remove]) {
      if (isPeerId(peer)) continue
      const message = `${JSON.stringify(peer)} is not a peer id; "hearsay id" on that machine prints it`
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    const added = new Set([...this.#overrides.added, ...add])
    const removed = new Set(this.#overrides.removed)
    for (const peer of add) removed.delete(peer)
    for (const peer of remove) {
      added.delete(peer)
      // Also if the configuration does not name it now: a later one may.
      removed.add(peer)
    }
    if (!this.isInForce) this.#assertMayEnable(added, linked, change)
    return { inForce: true, added, removed }
  }

  /** The first entry of a list shuts out all other peers. A person who adds one peer does not want that. */
  #assertMayEnable(
    added: ReadonlySet<PeerId>,
    linked: readonly PeerId[],
    change: { add?: PeerId[]; addLinked?: true; force?: true },
  ): void {
    if ((change.add ?? []).length === 0 && change.addLinked !== true) {
      throw new HearsayError(
        'ALLOW_LIST_NOT_IN_FORCE',
        'there is no allow list yet, so no peer can be removed. Create one with all connected peers: "hearsay allow add --connected"',
      )
    }
    const excluded = linked.filter((peer) => !added.has(peer))
    if (excluded.length === 0 || change.force === true) return
    throw new HearsayError(
      'ALLOW_LIST_NOT_IN_FORCE',
      `there is no allow list yet. A list with only these peers would disconnect ${excluded.join(', ')}. ` +
        'Use --connected to include all connected peers, or --force to disconnect them',
    )
  }

  #overridesForAllowAll(): Overrides {
    if (this.#configured !== undefined) {
      throw new HearsayError(
        'BAD_ARGUMENT',
        'the configuration has an allow list: remove "allow" from it, and restart the daemon',
      )
    }
    return NO_OVERRIDES
  }
}

function decode(json: unknown): Overrides {
  const { checksum, ...content } = AllowFile.parse(json)
  if (checksum !== checksumOf(content)) throw new Error('its checksum is wrong')
  const { inForce, added, removed } = content
  return { inForce, added: new Set(added), removed: new Set(removed) }
}

function encode({ inForce, added, removed }: Overrides): string {
  const content: AllowFileContent = {
    version: VERSION,
    inForce,
    added: [...added],
    removed: [...removed],
  }
  return `${JSON.stringify({ ...content, checksum: checksumOf(content) }, undefined, 2)}\n`
}

function checksumOf({ version, inForce, added, removed }: AllowFileContent): string {
  return crc32(JSON.stringify([version, inForce, added, removed])).toString(16)
}

function badFileError(file: string, cause: unknown): HearsayError {
  if (isPermissionError(cause)) {
    const message = `the allow list ${file} cannot be read: permission denied. ${permissionErrorAdvice()}`
    return new HearsayError('BAD_ALLOW_LIST', message, { cause })
  }
  const reason =
    cause instanceof z.ZodError
      ? cause.issues.map((issue) => `${issue.path.join('.')}: ${issue.message}`)[0]
      : (cause as Error).message
  return new HearsayError(
    'BAD_ALLOW_LIST',
    `the allow list ${file} cannot be read (${reason}). Without it, removed peers could connect again: ` +
      'restore it, or delete it and set "allow" in the configuration before the next start',
    { cause },
  )
}
