/**
 * The exported core is a closed list, because every member of it must be kept for good. Mark a new
 * member, event or option as internal in its doc comment: the compiler then leaves it out of the declarations.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

const CORE = new URL('../../../src/core/', import.meta.url)
const declarationsOf = (file: string): string => readFileSync(new URL(`${file}.d.ts`, CORE), 'utf8')

const MEMBER = /^ {4}(?:(?:readonly|get|set|static) )*(\w+)\??[(:<]/gm
const TAG = /\btype: '(\w+)'/g

function namesIn(text: string, pattern: RegExp): string[] {
  return [...new Set(Array.from(text.matchAll(pattern), (found) => found[1]!))].sort()
}

const MEMBERS: Record<string, [file: string, members: string]> = {
  Engine: ['engine/engine', 'constructor deadline handle handleAll links replica unsent'],
  EngineView: [
    'engine/view',
    `actor clock clockObjection completeness constructor counters divergence dotsLost doubts
    expiredArrivals garbage idle isGreeted itemsExpired lossAt meta missedSince needsForwarding order
    peers readerCount readers removalsHeld rolledBack status storeFailed watchPosition`,
  ],
  Replica: [
    'map/replica',
    `atRank beforeChange bytes cellCounts changes constructor context dropped expires findSiblings
    format fromBound fromDot fromKey generations hasFixed hasFormat2 hasKinds hasOnlyTombstones
    hearsay held heldDotsOf heldOf incarnations insert isAlone kept keyCounts keys load memory
    nameAtRank orders rank rankOfName ranksWith removals remove replace settle siblingCount siblings
    size slabs subkeyCounts sum tentative tombstones watermarks whyFormat1`,
  ],
  Loader: [
    'map/records/loader',
    `add addImage bytesToCome check constructor damaged expectImage finish hasAllItems hasSumsOf map
    meta records strange summary sums`,
  ],
  EngineOptions: [
    'contract/settings',
    `expectsFleet first formatMax hasPeers hash isFormatFinal keyless map members metered name nonce
    peerHash peerHashOf peerId peersMax random release restoredAt role searches settings sizes`,
  ],
}

const EVENTS_AND_EFFECTS = `await awaited changed command commanded commit commitFailed committed
  confirm confirmed converged convergence disconnect drain drained dropping fatal fleetConverged
  fleetConvergence follow found founded fresh freshness gossip gossipSkipped greet greeted joining
  last linkDown linkProgress linkSuspect linkUp log message publish read readerConvergence
  readersConverged removals repair repaired resync resynced saved searched send tick twin write written`

describe('the exported core declares what 0.5.0 did, and no more:', () => {
  for (const [name, [file, members]] of Object.entries(MEMBERS)) {
    it(name, () => {
      const [body] = new RegExp(`(?:class|interface) ${name}\\b[^]*?\\n}`).exec(
        declarationsOf(file),
      )!
      assert.deepEqual(namesIn(body, MEMBER), members.split(/\s+/))
    })
  }

  it('events and effects', () => {
    assert.deepEqual(
      namesIn(declarationsOf('contract/events'), TAG),
      EVENTS_AND_EFFECTS.split(/\s+/),
    )
  })
})
