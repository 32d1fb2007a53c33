/** The hello handshake on a link: identifies the two daemons, and rejects incompatible peers. */
import type { EngineContext } from '../context/engine-context.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { NONCE_BYTES } from '../gossip/neighbours.ts'
import { DuplicateProcessDetector } from '../peers/duplicate-process-detector.ts'
import { sanitizeHello, REFUSED_RETRY_MS } from '../peers/peer.ts'
import { checkVersion, DATA_FORMAT, displayName } from '../peers/version-check.ts'
import type { Peer } from '../peers/peer.ts'
import { IDENTITY_BYTES } from '../self/map-identity.ts'
import type { MapIdentity } from '../self/map-identity.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { Hello } from '../wire/messages.ts'

/** A peer's rejection message is truncated to this many characters for the log. */
const REASON_LENGTH_MAX = 1024

/**
 * The longest interval between digest exchanges that a peer may request in its hello. Equals the
 * maximum of `repair.interval`.
 */
const REQUESTED_INTERVAL_MS_MAX = 3_600_000

export interface HandshakeRejection {
  code: 'WRONG_CLUSTER' | 'UNKNOWN_VERSION' | 'DUPLICATE_IDENTITY' | 'OTHER_MAP' | 'BUSY'
  /** Both sides show this text, so it must be correct from either point of view. */
  message: string
}

interface Dependencies {
  disconnect(peer: Peer, reason: string, retryMs?: number): void
  closeForViolation(peer: Peer, what: string): void
}

export class HelloHandshake {
  readonly #identity: MapIdentity | undefined
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #nonce: Uint8Array
  readonly #duplicateDetector = new DuplicateProcessDetector()

  /**
   * @param identity a random id that keeps unrelated maps from merging. Undefined if the cluster
   * has a shared secret (network key), which already keeps strangers out.
   */
  constructor(engine: EngineContext, identity: MapIdentity | undefined, deps: Dependencies) {
    const { options } = engine
    this.#identity = identity
    this.#engine = engine
    this.#deps = deps
    this.#nonce = options.nonce?.slice(0, NONCE_BYTES) ?? options.random.bytes(NONCE_BYTES)
  }

  /** Names this process to its peers. */
  get nonce(): string {
    return toBinaryString(this.#nonce)
  }

  sendHello(peer: Peer): void {
    peer.sentMapIdentity = this.#identity?.persistedIdentity
    this.#engine.send(peer, 'hello', this.buildHello())
  }

  buildHello(): Hello {
    const { map, name, release, members, metered, settings } = this.#engine.options
    const identity = this.#identity?.persistedIdentity
    return {
      versionMin: DATA_FORMAT,
      versionMax: DATA_FORMAT,
      map: map as Uint8Array<ArrayBuffer>,
      nonce: this.#nonce as Uint8Array<ArrayBuffer>,
      name,
      // The previous release reads these five.
      isOrdered: true,
      omitsSkipped: true,
      sharesTours: true,
      takesRemovalsLast: true,
      answersSessions: true,
      ...(release === undefined ? {} : { release }),
      ...(identity === undefined ? {} : { identity: fromBinaryString(identity) }),
      ...(members === undefined ? {} : { memberList: true }),
      ...(metered === true ? { idleMs: settings.repair.interval } : {}),
    }
  }

  /**
   * Resends the hello if the map identity (a random id that tells unrelated maps apart) has changed
   * since the last hello.
   */
  announceMapIdentity(peer: Peer): void {
    const hasChanged = this.#identity?.persistedIdentity !== peer.sentMapIdentity
    if (hasChanged && peer.hello !== undefined) this.sendHello(peer)
  }

  /** Responds to a `greet` request once the peer's hello has arrived. */
  awaitHello(peer: Peer | undefined, requestId: number): void {
    if (peer !== undefined && peer.hello === undefined) peer.helloWaiterIds.push(requestId)
    else this.#engine.emit({ type: 'greeted', id: requestId, isLinked: peer !== undefined })
  }

  /**
   * Notifies the callers that wait in `awaitHello` for this peer. `isLinked` is true if the hello
   * has arrived, and false if the link closed first.
   */
  resolveHelloWaiters(peer: Peer, isLinked: boolean): void {
    for (const id of peer.helloWaiterIds.splice(0))
      this.#engine.emit({ type: 'greeted', id, isLinked })
  }

  /** Validates and records a hello. Returns true if it is the peer's first, and was accepted. */
  onHello(peer: Peer, hello: Hello): boolean {
    const rejection = this.#validateHello(peer, hello)
    if (rejection !== undefined) {
      if (rejection === 'malformed') this.#deps.closeForViolation(peer, 'a malformed hello')
      else this.#reject(peer, rejection)
      return false
    }
    const isFirst = peer.hello === undefined
    peer.hello = sanitizeHello(hello)
    peer.hasMemberList = hello.memberList === true
    peer.requestedIntervalMs = Math.min(hello.idleMs ?? 0, REQUESTED_INTERVAL_MS_MAX)
    this.announceMapIdentity(peer)
    if (isFirst) this.resolveHelloWaiters(peer, true)
    return isFirst
  }

  #reject(peer: Peer, { code, message }: HandshakeRejection): void {
    this.#engine.count('peersRefused', 1)
    this.#engine.send(peer, 'refused', { code, message, retryMs: REFUSED_RETRY_MS })
    this.#deps.disconnect(peer, `${code}: ${message}`)
  }

  onRefused(peer: Peer, refused: LinkBodies['refused']): void {
    const reason = `${refused.code}: ${refused.message}`.slice(0, REASON_LENGTH_MAX)
    const message = `peer ${peer.id} refused this daemon: ${reason}`
    if (refused.code === 'DUPLICATE_IDENTITY' && !peer.isLeaf) {
      this.#engine.emit({ type: 'fatal', code: 'DUPLICATE_IDENTITY', message })
    }
    this.#deps.disconnect(peer, message)
  }

  #validateHello(peer: Peer, hello: Hello): HandshakeRejection | 'malformed' | undefined {
    const { map, name } = this.#engine.options
    const sameMap = hello.map.length === map.length && hello.map.every((byte, i) => byte === map[i])
    if (!sameMap) return { code: 'WRONG_CLUSTER', message: 'this map belongs to another fleet' }
    const wrongVersion = checkVersion(this.#engine.options, hello)
    if (wrongVersion !== undefined) return wrongVersion
    if (hello.nonce.length !== NONCE_BYTES) return 'malformed'
    if ((hello.identity?.length ?? IDENTITY_BYTES) !== IDENTITY_BYTES) return 'malformed'
    if (!this.#duplicateDetector.tryAdmitProcess(peer.id, hello.nonce)) {
      return duplicateIdentityRejection(peer.id)
    }
    if (this.#isSameMap(peer, hello)) return this.#checkConnectionLimit(peer, hello)
    const message = `${displayName(name)} and ${displayName(hello.name)} have different maps, and no network key that tells them apart. Give one of the two daemons another port. To join them, export the keys of one, start it with another data directory and --bootstrap, and import them`
    return { code: 'OTHER_MAP', message }
  }

  /**
   * Rejects a new inbound peer if `peersMax` peers are already connected. The transport could
   * enforce this limit too, but a rejection in the handshake tells both sides the reason.
   */
  #checkConnectionLimit(peer: Peer, hello: Hello): HandshakeRejection | undefined {
    const { name, peersMax = Infinity } = this.#engine.options
    if (peer.dialled || peer.hello !== undefined) return undefined
    const admitted = [...this.#engine.peers.values()].filter((one) => one.hello !== undefined)
    if (admitted.length < peersMax) return undefined
    const message = `${displayName(name)} has no room for ${displayName(hello.name)}: it is at its limit of ${peersMax} connections. Raise connections.max on ${displayName(name)}, or add a hub`
    return { code: 'BUSY', message }
  }

  /**
   * Whether the peer replicates the same map, judging by the map's random id (`identity`). May
   * adopt the peer's id, or generate an id.
   */
  #isSameMap(peer: Peer, { identity }: Hello): boolean {
    if (this.#identity === undefined) return true
    return this.#identity.negotiate(identity && toBinaryString(identity), !peer.dialled)
  }
}

/** If two processes have the same peer id, the younger process is sent this rejection. */
export function duplicateIdentityRejection(peer: string): HandshakeRejection {
  const message = `two processes run with the peer id ${peer}, on copies of one data directory. This is the one that was started later`
  return { code: 'DUPLICATE_IDENTITY', message }
}
