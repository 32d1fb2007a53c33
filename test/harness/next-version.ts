/**
 * Builds of a later version: the current build, changed in the places that a later version will change.
 *
 * They speak version 2 of the link protocol, and also 1 unless told otherwise. Every message has a field that the current
 * build does not know. So have gossip, items, and what peers tell each other about their neighbours. Before and after the
 * greeting they send a message of an unknown type. A value under `next/` is an item of an unknown kind, and under
 * `next/cell/` in a field of its key. They show it like any other.
 *
 * If a place to change does not exist any more, the test fails. Then move the change to where that code is now.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { VERSION } from '../../src/version.ts'
import { PROJECT_ROOT } from './daemons.ts'

/** Of an unknown number, 1000, with three bytes: its tag, its length, its contents. */
const UNKNOWN_FIELD = '0xc2, 0x3e, 3, 1, 2, 3'
/** Of an unknown type, 99. */
const UNKNOWN_MESSAGE = 'Uint8Array.of(99, 8, 1)'
const send = (peer: string, lane: 'control' | 'bulk'): string =>
  `this.#engine.emit({ type: 'send', peer: ${peer}, lane: '${lane}', bytes: ${UNKNOWN_MESSAGE} });`

interface Patch {
  file: string
  find: string
  put: string
}

const PATCHES: Patch[] = [
  { file: 'version.js', find: VERSION, put: '99.0.0' },
  {
    file: 'core/links/handshake.js',
    find: 'versionMax: DATA_FORMAT,',
    put: 'versionMax: 3,',
  },
  {
    file: 'core/links/peer-links.js',
    find: 'this.peers.set(peerId, peer);',
    put: `this.peers.set(peerId, peer); ${send('peerId', 'control')}`,
  },
  {
    file: 'core/links/peer-links.js',
    find: 'this.#engine.completeness.onPeerSeen();',
    put: `this.#engine.completeness.onPeerSeen(); ${send('peer.id', 'control')} ${send('peer.id', 'bulk')}`,
  },
  {
    file: 'core/wire/link.js',
    find: 'codec.encode(body, w, { lengthDelimited: false });',
    put: 'codec.encode(body, w, { lengthDelimited: false }); w.uint32((1000 << 3) | 2).bytes(Uint8Array.of(1, 2, 3));',
  },
  {
    file: 'core/gossip/codec.js',
    find: 'Gossip.encode(gossip)',
    put: `Uint8Array.from([...Gossip.encode(gossip), ${UNKNOWN_FIELD}])`,
  },
  {
    file: 'core/items/item.js',
    find: 'return new Item(decodeItemHeader(encodedItem), hashToLanes(hash(encodedItem)), encodedItem);',
    put: `const fields = Envelope.decode(encodedItem);
    if (item.key.startsWith('next/')) { fields.kind = 7; }
    if (item.key.startsWith('next/cell/')) { fields.field = Uint8Array.of(1); }
    const later = Uint8Array.from([...Envelope.encode(fields), ${UNKNOWN_FIELD}]);
    return new Item(decodeItemHeader(later), hashToLanes(hash(later)), later);`,
  },
  {
    file: 'core/data-types/read/visible-values.js',
    find: "item.kind === KIND_REGISTER && item.field === ''",
    put: "(item.kind === KIND_REGISTER && item.field === '') || item.kind === 7",
  },
  {
    file: 'net/discovery/peer-exchange.js',
    find: 'links: neighbours.length,',
    put: 'links: neighbours.length, later: { known: false },',
  },
]

/** The current version of the protocol is not spoken any more. */
const NOT_TODAYS: Patch = {
  file: 'core/peers/version-check.js',
  find: 'DATA_FORMAT = 2',
  put: 'DATA_FORMAT = 3',
}

/** Makes such a build in a new directory. Returns the path of its hearsayd, which runs from separate files. */
export function buildNextVersion(directory: string, options: { onlyNext?: boolean } = {}): string {
  mkdirSync(directory)
  cpSync(path.join(PROJECT_ROOT, 'dist/src'), path.join(directory, 'dist/src'), {
    recursive: true,
  })
  symlinkSync(path.join(PROJECT_ROOT, 'node_modules'), path.join(directory, 'node_modules'))
  cpSync(path.join(PROJECT_ROOT, 'package.json'), path.join(directory, 'package.json'))
  for (const { file, find, put } of options.onlyNext === true
    ? [...PATCHES, NOT_TODAYS]
    : PATCHES) {
    const at = path.join(directory, 'dist/src', file)
    const parts = readFileSync(at, 'utf8').split(find)
    assert.equal(parts.length, 2, `${file} has "${find}" ${parts.length - 1} times`)
    writeFileSync(at, parts.join(put))
  }
  return path.join(directory, 'dist/src/cli/hearsayd.js')
}
