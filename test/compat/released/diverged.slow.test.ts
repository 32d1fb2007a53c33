/** The members of a diverged fleet of data format 1 reach, with this release, what the recording release reached. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { clockMovedBy, converged, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { SCALE } from '../../harness/scale.ts'
import { DIVERGED, divergedPath, settledValues, timesOf } from './diverged.ts'
import { exported, privateCopy } from './stored.ts'

/** The last member opens after the other two have merged. The fleets take these in turn, and each takes both in `npm run test:full`. */
const ORDERS = ['abc', 'bca']
/** A daemon extends its elements on a timer, seconds after it has caught up. No read shows that before they would expire. */
const EXTENDED_MS = 4_000

for (const [at, { name }] of DIVERGED.entries()) {
  describe(`the diverged fleet ${name}`, () => {
    const fleet = useFleet()
    const { recordedAt, laterAt } = timesOf(name)

    async function allHold(daemons: readonly TestDaemon[], file: string): Promise<void> {
      const expected = settledValues(readFileSync(divergedPath(name, file), 'utf8'))
      for (const { client } of daemons) {
        const held = async (): Promise<string[]> => settledValues(await exported(client))
        const isExpected = async (): Promise<boolean> => isDeepStrictEqual(await held(), expected)
        // The assertion shows the difference, which a timeout would not.
        await until(`the values of ${file}`, isExpected).catch(async () =>
          assert.deepEqual(await held(), expected),
        )
      }
    }

    for (const order of SCALE > 1 ? ORDERS : [ORDERS[at % ORDERS.length]!]) {
      it(`converges to the recorded values and deadlines if it opens in the order ${order}`, async () => {
        const clock = path.join(fleet().dir, 'clock')
        const setClock = (at: number): void => writeFileSync(clock, String(at - Date.now()))
        setClock(recordedAt)
        const networkKey = privateCopy(divergedPath(name, 'fleet.key'), fleet().dir)
        const { daemons } = fleet()
        for (const member of order) {
          const settings = { networkKey, bootstrap: daemons.map(({ address }) => address) }
          const daemon = await fleet().create({ name: member, settings, wrap: clockMovedBy(clock) })
          cpSync(divergedPath(name, member), daemon.data, { recursive: true })
          await daemon.start()
          assert.equal((await daemon.client.status()).store.loss, undefined)
          await converged(daemons)
        }
        for (const { client } of daemons)
          await until('the catch-up', async () => (await client.status()).order.state === 'kept')
        await sleep(EXTENDED_MS)
        await converged(daemons)
        await allHold(daemons, 'map.jsonl')
        setClock(laterAt)
        await allHold(daemons, 'later.jsonl')
        await converged(daemons)
      })
    }
  })
}
