/**
 * Admission: only a peer with a secret of the fleet gets a connection.
 *
 * Every connection is encrypted and authenticated by Noise, pattern XX, as usual in libp2p. Two things are derived from an
 * admission secret (32 random bytes) by HMAC-SHA-256:
 *
 * - a *label*. It is public, and part of the protocol id that the two sides negotiate: `/noise/hearsay/<16 hex digits>`.
 *   With it the sides find a secret that both have, so that secrets can be rotated (first add the new one everywhere, then
 *   put it first everywhere, then remove the old one). It also shows a dialler at once that it has another network key. The
 *   label is a name, not a proof.
 * - the *prologue*: 32 secret bytes that are never sent. Noise hashes it into `h`, which is the associated data of every
 *   encrypted handshake message. This is the proof.
 *
 * Why attackers are refused, in both directions:
 *
 * - An attacker that answers cannot make message 2, and an attacker that dials cannot make message 3: each has AEAD tags over
 *   `h`. The attacker knows the keys of the cipher, because the prologue is not mixed into them, but it does not know `h`.
 *   `h` is a SHA-256 chain that began with the unknown 256-bit prologue. A tag that the attacker sees gives it one 128-bit
 *   equation about one link of that chain. The next tag covers the following link, and hashing forward leaves 2^128
 *   candidates. So it can only guess, once per connection, with a chance of about 2^-128.
 * - A man in the middle must replace the ephemeral keys to learn anything. This changes `h` on both sides, and the
 *   attacker cannot make the tags that the sides then expect. If it does not replace the keys, it only passes bytes on.
 * - The secret is safe: it is random, not a password, so nobody can find it by guessing from recorded messages. The keys of
 *   each session come from new Diffie-Hellman exchanges, so a secret that leaks later does not open recorded sessions.
 *
 * What an attacker can learn: that this port speaks hearsay; the labels, by asking for the protocols or by watching a
 * connection being opened; and, if it uses such a label, the peer id of a daemon that it dials and the time when that
 * daemon was started. (Message 2 is encrypted for the dialler. The attacker cannot check its tag, but it can read the
 * text.) It learns nothing after that, and no stream is opened.
 *
 * The list of secrets can be changed while the node runs. New connections use the new list. The caller must close the
 * connections that were made with a removed secret; `acceptsProtocol` tells which.
 *
 * All peers with a secret are equal. The allow list decides by peer id which of them may connect: at the gater of each
 * connection, and for the author of each gossip payload (`node.ts`, `libp2p-transport.ts`).
 *
 * A daemon with a roster offers each protocol id first with `/roster/1` at its end. If both sides have that, they exchange
 * their rosters after the handshake (`roster/protocol/network.ts`). It also answers leaves (`leaf-links/handshake.ts`).
 *
 * A daemon without a network key has the secret of its user (`config/user-secret.ts`), and listens only on loopback addresses.
 *
 * The handshake also carries a nonce, encrypted. Every process makes one at its start; it begins with the time. With it a
 * process recognises itself when it has dialled its own address, another process that runs on a copy of its own key, and a
 * peer that was restarted while its old connection still seems to work. The nonce is sent in the certificate hashes of the
 * handshake payload, which only WebTransport uses. A peer without a nonce is accepted.
 */
import { createHmac } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import type { NoiseComponents, NoiseExtensions } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, MessageStream, SecuredConnection } from '@libp2p/interface'
import { HearsayError } from '../../errors.ts'
import { isWebSocket } from '../../text/addresses.ts'
import { coalesceWrites } from '../libp2p/patches/write-coalescing.ts'
import type { RosterPort } from '../roster-port.ts'

/** 32 random bytes. */
export type AdmissionSecret = Uint8Array

const ADMISSION_SECRET_BYTES = 32
/** Long enough that two fleets never have the same label by chance. */
const LABEL_BYTES = 8
const PROTOCOL_PREFIX = '/noise/hearsay/'
const ROSTER_SUFFIX = '/roster/1'

/** Called after every successful handshake, before its connection is announced. */
export type HandshakeListener = (handshake: {
  peer: string
  /** The address of the other end, if the transport knows it. */
  address: string
  /** The nonce of the other process, in hexadecimal; absent if it sent none. */
  nonce: string | undefined
  direction: 'inbound' | 'outbound'
}) => void

export type RosterHandshakeHooks = Pick<
  RosterPort,
  'hasRoster' | 'exchangeInHandshake' | 'createJoinEncrypter'
> & { leafEncrypter?: ((components: NoiseComponents) => ConnectionEncrypter) | undefined }

interface Handshake {
  protocol: string
  prologue: Uint8Array
  roster?: RosterHandshakeHooks
}

export function handshakeParametersOf(secret: AdmissionSecret): Handshake {
  return {
    protocol: PROTOCOL_PREFIX + publicIdOfSecret(secret),
    prologue: hmac(secret, 'hearsay/1 admission prologue'),
  }
}

function hmac(secret: AdmissionSecret, purpose: string): Buffer {
  if (secret.byteLength !== ADMISSION_SECRET_BYTES) {
    throw new TypeError(`an admission secret has ${ADMISSION_SECRET_BYTES} bytes`)
  }
  return createHmac('sha256', secret).update(purpose).digest()
}

/** The public id of a secret, its *label*: 16 hexadecimal digits that reveal nothing about it. */
export function publicIdOfSecret(secret: AdmissionSecret): string {
  return hmac(secret, 'hearsay/1 admission label').subarray(0, LABEL_BYTES).toString('hex')
}

/** The encrypters of a node, one for each secret, in the order in which a dialler offers them. */
export function admissionEncrypters(
  secrets: readonly AdmissionSecret[],
  nonce: Uint8Array,
  onHandshake: HandshakeListener,
  roster?: RosterHandshakeHooks,
): ((components: NoiseComponents) => ConnectionEncrypter)[] {
  const admissions = secrets.map(handshakeParametersOf)
  const encrypter = (admission: Handshake) => (components: NoiseComponents) =>
    new AdmissionEncrypter(components, admission, nonce, onHandshake)
  if (roster?.hasRoster !== true) return admissions.map(encrypter)
  const both = admissions.flatMap((plain) => [
    { ...plain, protocol: plain.protocol + ROSTER_SUFFIX, roster },
    plain,
  ])
  return [
    ...both.map(encrypter),
    (components) => roster.createJoinEncrypter(components),
    ...(roster.leafEncrypter === undefined ? [] : [roster.leafEncrypter]),
  ]
}

/** The secrets that a running node accepts. */
export class Admission {
  readonly #nonce: Uint8Array
  readonly #onHandshake: HandshakeListener
  readonly #roster: RosterHandshakeHooks | undefined
  #secrets: readonly AdmissionSecret[]
  #protocols = new Set<string>()
  #components: NoiseComponents | undefined

  constructor(
    secrets: readonly AdmissionSecret[],
    nonce: Uint8Array,
    onHandshake: HandshakeListener,
    roster?: RosterHandshakeHooks,
  ) {
    this.#roster = roster
    this.#secrets = secrets
    this.#nonce = nonce
    this.#onHandshake = onHandshake
  }

  /** The encrypters with which the node is created. */
  encrypters(): ReturnType<typeof admissionEncrypters> {
    return admissionEncrypters(this.#secrets, this.#nonce, this.#onHandshake, this.#roster).map(
      (make) => (components) => {
        this.#components = components
        const encrypter = make(components)
        this.#protocols.add(encrypter.protocol)
        return encrypter
      },
    )
  }

  /** The labels of the secrets, in their order. */
  acceptedSecretIds(): string[] {
    return this.#secrets.map(publicIdOfSecret)
  }

  /** Replaces the list for every handshake that begins from now on. */
  replaceSecrets(secrets: readonly AdmissionSecret[]): void {
    const components = this.#components
    if (components === undefined) throw new TypeError('the node was not made yet')
    const made = admissionEncrypters(secrets, this.#nonce, this.#onHandshake, this.#roster).map(
      (make) => make(components),
    )
    // This is the map that the upgrader itself uses: it offers the entries in this order at each dial and each call.
    const offered = components.upgrader.getConnectionEncrypters()
    offered.clear()
    for (const encrypter of made) offered.set(encrypter.protocol, encrypter)
    this.#secrets = secrets
    this.#protocols = new Set(offered.keys())
  }

  /** Begins to offer the handshake with a roster, if one has come into force. */
  enableRosterExchange(): void {
    const isOffered = [...this.#protocols].some((protocol) => protocol.endsWith(ROSTER_SUFFIX))
    if (this.#roster?.hasRoster === true && !isOffered) this.replaceSecrets(this.#secrets)
  }

  /** Whether a connection with the encryption `protocol` would be accepted now. */
  acceptsProtocol(protocol: string | undefined): boolean {
    return protocol !== undefined && this.#protocols.has(protocol)
  }
}

type Secured = SecuredConnection<NoiseExtensions>
type SecureOptions = Parameters<ConnectionEncrypter['secureOutbound']>[1]

class AdmissionEncrypter implements ConnectionEncrypter<NoiseExtensions> {
  readonly protocol: string
  readonly #noise: ConnectionEncrypter<NoiseExtensions>
  readonly #roster: RosterHandshakeHooks | undefined
  readonly #onHandshake: HandshakeListener

  constructor(
    components: NoiseComponents,
    admission: Handshake,
    nonce: Uint8Array,
    onHandshake: HandshakeListener,
  ) {
    this.protocol = admission.protocol
    this.#roster = admission.roster
    this.#noise = noise({
      prologueBytes: admission.prologue,
      extensions: { webtransportCerthashes: [nonce] },
    })(components)
    this.#onHandshake = onHandshake
  }

  secureOutbound(connection: MessageStream, options?: SecureOptions): Promise<Secured> {
    return this.#secure('outbound', connection, options)
  }

  secureInbound(connection: MessageStream, options?: SecureOptions): Promise<Secured> {
    return this.#secure('inbound', connection, options)
  }

  async #secure(
    direction: 'inbound' | 'outbound',
    connection: MessageStream,
    options: SecureOptions,
  ): Promise<Secured> {
    const method = direction === 'inbound' ? 'secureInbound' : 'secureOutbound'
    const secured = await this.#noise[method](coalesceWrites(connection), options)
    await this.#roster?.exchangeInHandshake(
      secured.connection,
      secured.remotePeer.toString(),
      options?.signal,
    )
    const nonce = secured.remoteExtensions?.webtransportCerthashes[0]
    this.#onHandshake({
      peer: secured.remotePeer.toString(),
      // A connection reaches the encrypter unchanged, with its address.
      address: 'remoteAddr' in connection ? String(connection.remoteAddr) : 'unknown',
      nonce: nonce === undefined ? undefined : Buffer.from(nonce).toString('hex'),
      direction,
    })
    return secured
  }
}

const LOOPBACK = /^\/(?:ip4\/127\.|ip6\/::1\/|ip6\/::ffff:127\.|unix\/)/

/** For a daemon without a network key, whose cluster id and fingerprint key are public. Throws LISTEN_FAILED. */
export function assertLocalListeners(listen: readonly string[]): void {
  const webSocket = listen.find(isWebSocket)
  if (webSocket !== undefined) {
    throw new HearsayError(
      'LISTEN_FAILED',
      `refusing to listen on ${webSocket} without a network key: a reverse proxy or any web page can reach a WebSocket, even on loopback. Set a network key.`,
    )
  }
  const open = listen.find((address) => !LOOPBACK.test(address))
  if (open === undefined) return
  throw new HearsayError(
    'LISTEN_FAILED',
    `refusing to listen on ${open} without a network key: such a map is for this machine alone. ` +
      'Set a network key, or listen on a loopback address such as /ip4/127.0.0.1/tcp/0.',
  )
}
