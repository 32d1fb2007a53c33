/** A leaf closes a map at once if its grant changes right after it has opened the map. */
import assert from 'node:assert/strict'
import { namedMapEngineOptions } from '../../../src/daemon/engine/options.ts'
import { Drivers, engineOptions } from '../../harness/driver.ts'
import { within } from '../../harness/waits.ts'

describe('the driver of a map that has had no event', () => {
  it('stops, although its engine has queued work', async () => {
    const map = { map: new Uint8Array(16), role: 'reader', members: undefined } as const
    const options = namedMapEngineOptions(engineOptions(), map)
    const driver = await new Drivers().open({ options })
    assert.equal(driver.view.idle, false)
    await within('the stop', driver.stop())
  })
})
