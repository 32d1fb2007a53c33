/** How `hearsay top` takes over the terminal, and restores it. */
import assert from 'node:assert/strict'

import { Screen } from '../../../../src/cli/top/screen.ts'
import { PretendedProcess } from '../../../harness/pretended-process.ts'

/** The alternate screen, without cursor and line wrap. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l'

describe('the screen of "hearsay top"', () => {
  let own: PretendedProcess
  let events: string[]

  beforeEach(() => {
    own = new PretendedProcess('terminal')
    events = []
  })

  const shown = (test: (screen: Screen) => void) =>
    own.during(() => {
      const screen = new Screen({
        redraw: () => events.push('redraw'),
        quit: () => events.push('quit'),
        key: (key) => events.push(key),
      })
      screen.show()
      test(screen)
    })

  const terminal = () => ({ text: own.stdout.text, isRaw: own.stdin.isRaw })

  it('draws from the top, and clears what is left of the last frame', () =>
    shown((screen) => {
      screen.draw(['a', 'b'])
      assert.deepEqual(terminal(), { text: `${ENTER}\x1b[Ha\x1b[K\r\nb\x1b[K\x1b[J`, isRaw: true })
    }))

  it('draws nothing after it has left the alternate screen', () =>
    shown((screen) => {
      screen.hide()
      screen.draw(['a'])
      screen.hide()
      assert.deepEqual(terminal(), { text: ENTER + LEAVE, isRaw: false })
    }))

  for (const [signal, code] of Object.entries({
    SIGHUP: 129,
    SIGINT: 130,
    SIGQUIT: 131,
    SIGTERM: 143,
  })) {
    it(`is restored on ${signal}, with the exit code ${code}`, () =>
      shown(() => {
        own.emit(signal)
        assert.deepEqual(
          { ...terminal(), code: own.exitCode },
          { text: ENTER + LEAVE, isRaw: false, code },
        )
      }))
  }

  it('is restored on Ctrl-Z, and redrawn when the job continues', () =>
    shown(() => {
      own.stdin.type('\x1a')
      assert.deepEqual(own.signalsSent, ['SIGSTOP'])
      own.emit('SIGCONT')
      assert.deepEqual(terminal(), { text: ENTER + LEAVE + ENTER, isRaw: true })
      assert.deepEqual(events, ['redraw'])
    }))

  it('quits on q and Ctrl-C, and passes other keystrokes to its key handler', () =>
    shown(() => {
      own.stdin.type('aq\x03')
      assert.deepEqual(events, ['a', 'quit', 'quit'])
    }))

  it('ignores keystrokes if standard input is not a terminal', async () => {
    own.stdin.isTTY = false
    await shown(() => own.stdin.type('q'))
    assert.deepEqual(events, [])
  })

  it('follows the size of the terminal, and assumes 80 by 24 if it has none', () =>
    shown((screen) => {
      Object.assign(own.stdout, { columns: 100, rows: 50 }).emit('resize')
      assert.deepEqual([events, screen.size], [['redraw'], { columns: 100, rows: 50 }])
      Object.assign(own.stdout, { columns: 0, rows: 0 })
      assert.deepEqual(screen.size, { columns: 80, rows: 24 })
    }))

  it('ignores write errors only if the terminal is busy or closed', () =>
    shown((screen) => {
      for (const code of ['EAGAIN', 'EIO', 'EPIPE', 'EBADF']) {
        own.writeError = code
        assert.doesNotThrow(() => screen.draw(['a']))
      }
      own.writeError = 'EINVAL'
      assert.throws(() => screen.draw(['a']), { code: 'EINVAL' })
    }))
})
