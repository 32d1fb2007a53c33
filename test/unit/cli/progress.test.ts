/** The progress bar leaves the terminal as it found it. */
import assert from 'node:assert/strict'
import { stripVTControlCharacters } from 'node:util'
import { Progress } from '../../../src/cli/output/progress.ts'
import { expectSignalsReleased, hangUp } from '../../harness/hang-up.ts'

const HIDE_CURSOR = '\x1b[?25l'
const SHOW_CURSOR = '\x1b[?25h'
const CLEAR_LINE = '\x1b[2K'

/** What standard error gets from a bar until the end of `use`. */
function drawn(total: number | undefined, use: (progress: Progress) => void, isTTY = true): string {
  const { stderr } = process
  const before = {
    isTTY: stderr.isTTY,
    columns: stderr.columns,
    write: Reflect.get(stderr, 'write'),
  }
  let text = ''
  Object.assign(stderr, { isTTY, columns: 100, write: (more: string) => (text += more) })
  const progress = new Progress('copying', total)
  try {
    use(progress)
    return text
  } finally {
    progress.stop()
    Object.assign(stderr, before)
  }
}

function stopAtFive(progress: Progress): void {
  progress.update(5, 1234)
  progress.stop()
}

describe('a progress bar', () => {
  expectSignalsReleased()

  it('shows the percentage, or only the key count if it has no total', () => {
    const shown = (total?: number): string => stripVTControlCharacters(drawn(total, stopAtFive))
    assert.match(shown(10), /copying \[={20} {20}\] 50% {2}1,234 keys/)
    for (const total of [undefined, 0]) assert.match(shown(total), /copying {2}1,234 keys/)
  })

  it('remains visible at 100 % until it is stopped', () => {
    assert.ok(
      !drawn(5, (progress) => progress.update(5, 1)).includes(SHOW_CURSOR),
      'it has stopped',
    )
  })

  for (const [when, end] of Object.entries({ 'when stopped': stopAtFive, 'on SIGHUP': hangUp })) {
    it(`erases itself and restores the terminal cursor ${when}`, () => {
      const text = drawn(10, end)
      const codes = [HIDE_CURSOR, SHOW_CURSOR, CLEAR_LINE]
      assert.deepEqual(
        codes.filter((code) => text.includes(code)),
        codes,
      )
    })
  }

  it('writes nothing to a pipe', () => assert.equal(drawn(10, stopAtFive, false), ''))
})
