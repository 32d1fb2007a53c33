/** Whatever a reader sends, in whatever state of its session: its member does nothing but answer it, or end its link (L5). */
import assert from 'node:assert/strict'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import type { Seeded } from '../../harness/seeded.ts'
import { mutateProtobuf } from './mutate.ts'
import { everyMessageScene, linkSamples } from './samples.ts'

const PEER = 'reader'
/** Longer than the pause after a small request. */
const STEP_MS = 100
/** The targets of the single messages have the larger ones. */
const SAMPLE_BYTES_MAX = 200

export function readerTarget() {
  const byType = linkSamples()
  const [hello] = byType.get('hello')!
  const fleet = everyMessageScene()
  fleet.pass(5_000)
  const [member, other] = fleet.nodes
  const engine = member!.live
  let { wall, mono } = fleet.now(member!)
  const handle = (event: CoreEvent): CoreEffect[] => engine.handle(event, { wall, mono })
  handle({ type: 'linkDown', peer: other!.id })
  const state = (): string =>
    JSON.stringify([engine.meta, engine.clock({ wall, mono }), engine.doubts(), engine.idle])
  return {
    name: 'reader',
    samples: [...byType.values()].flatMap(([smallest]) =>
      smallest!.length <= SAMPLE_BYTES_MAX ? [smallest!] : [],
    ),
    mutate: (input: Uint8Array, next: Uint8Array, random: Seeded) =>
      mutateProtobuf(1, input, next, random),
    run: (bytes: Uint8Array) => {
      wall += STEP_MS
      mono += STEP_MS
      handle({ type: 'tick' })
      if (engine.readerCount === 0) {
        handle({ type: 'linkUp', peer: PEER, role: 'reader' })
        handle({ type: 'message', peer: PEER, bytes: hello! })
      }
      const before = state()
      const effects = handle({ type: 'message', peer: PEER, bytes })
      for (const effect of effects) {
        assert.ok(effect.type === 'send' || effect.type === 'disconnect', effect.type)
        assert.equal(effect.peer, PEER)
      }
      assert.equal(state(), before)
      return !effects.some((one) => 'reason' in one && one.reason.startsWith('PROTOCOL_VIOLATION'))
    },
  }
}
