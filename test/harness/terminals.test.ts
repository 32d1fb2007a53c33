/** The shells that type the pages of the manual. */
import assert from 'node:assert/strict'
import { Terminals } from './terminals.ts'

describe('a terminal whose shell is slow', () => {
  it('waits for each of several daemons that are started in a row', async () => {
    const terminals = await Terminals.open()
    try {
      const out = await terminals.printed([
        'hearsayd() { touch "$1.up"; echo hearsayd is ready; }',
        // Delays each command by more than one poll of the output.
        "trap 'sleep 0.05' DEBUG",
        'hearsayd a',
        'hearsayd b',
        'hearsayd c',
        'echo *.up',
      ])
      assert.equal(out.trim(), 'a.up b.up c.up')
    } finally {
      terminals.close()
    }
  })
})
