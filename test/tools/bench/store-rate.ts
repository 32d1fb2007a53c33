/** Prints how many synced puts a second the store alone does, one after the other: `store-rate.js DIRECTORY MILLISECONDS`. */
import { randomBytes } from 'node:crypto'
import { openLevelStore } from '../../../src/store/level-store.ts'

const KEY_BYTES = 25
const VALUE_BYTES = 330

const [, , at, ms] = process.argv
const store = await openLevelStore(at!)
let written = 0
const start = performance.now()
while (performance.now() - start < Number(ms)) {
  const puts = [{ key: randomBytes(KEY_BYTES), value: randomBytes(VALUE_BYTES) }]
  await store.commit({ puts, deletes: [] }, { sync: true })
  written++
}
console.log(written / ((performance.now() - start) / 1000))
await store.close()
