/** When `hearsay top` asks the daemon, and what it shows meanwhile. */
import assert from 'node:assert/strict'
import { stripVTControlCharacters } from 'node:util'

import { run } from '../../../../src/cli/run.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
import type { Status } from '../../../../src/api/daemon.ts'
import { HearsayError } from '../../../../src/errors.ts'
import { VERSION } from '../../../../src/version.ts'
import { PretendedProcess } from '../../../harness/pretended-process.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { useStoppedTime } from '../../../harness/stopped-time.ts'
import { status } from '../../../harness/status-fixture.ts'
import { collectGarbage } from '../../../harness/live-memory.ts'

describe('hearsay top', () => {
  const replace = useReplacements()
  const { pass } = useStoppedTime(0)
  let own: PretendedProcess
  let asked: number
  let answer: () => Promise<Status>
  let exitCode: number | undefined

  /** The daemon takes four writes between two questions. */
  const working = () => Promise.resolve({ ...status, counters: { writes: 4 * asked } })
  const paused = () => new Promise<Status>(() => undefined)

  beforeEach(() => {
    own = new PretendedProcess('terminal')
    asked = 0
    answer = working
    exitCode = undefined
    replace(ControlClient.prototype, 'id', () => Promise.resolve({ version: VERSION }))
    replace(ControlClient.prototype, 'status', () => {
      asked += 1
      return answer()
    })
  })

  const top = (flags: string[], meanwhile: (ended: Promise<unknown>) => Promise<unknown>) =>
    own.during(async () => {
      const ended = run(['--socket', 'unused', 'top', ...flags]).then((code) => (exitCode = code))
      await pass(0)
      await meanwhile(ended)
    })

  const screen = () => stripVTControlCharacters(own.stdout.text.split('\x1b[H').at(-1)!)

  async function press(key: string): Promise<void> {
    own.stdin.type(key)
    await pass(0)
  }

  async function printedOnce(): Promise<string> {
    own.stdout.isSlow = true
    await top(['--once'], (ended) => pass(1_000).then(() => ended))
    assert.deepEqual({ exitCode, err: own.stderr.text }, { exitCode: 0, err: '' })
    return own.stdout.text
  }

  it('refreshes the rates after each interval, and restores the screen on q', () =>
    top(['--interval', '2s'], async () => {
      await pass(1_999)
      assert.match(
        screen(),
        /03:00:00Z[^]*writes {2}- here[^]*\nevery 2s; q quits, space updates now$/,
      )
      await pass(1)
      assert.match(screen(), /03:00:02Z[^]*writes {2}2\.0\/s here/)
      assert.equal(exitCode, undefined)
      await press('q')
      assert.deepEqual(
        { exitCode, asked, isRaw: own.stdin.isRaw },
        { exitCode: 0, asked: 2, isRaw: false },
      )
    }))

  it('refreshes once on the space key, and ignores other keys', () =>
    top([], async () => {
      await pass(250)
      await press('x')
      await pass(250)
      await press(' ')
      assert.match(screen(), /writes {2}8\.0\/s here/)
    }))

  it('keeps the last frame while the daemon is down, and says so', () =>
    top([], async () => {
      answer = () => Promise.reject(new HearsayError('NO_DAEMON', 'no daemon'))
      await pass(1_000)
      assert.match(screen(), /03:00:00Z[^]*\nno daemon \(NO_DAEMON\); retrying$/)
      answer = working
      await pass(1_000)
      assert.match(screen(), /03:00:02Z[^]*\nevery 1s; q quits/)
    }))

  it('reports an unresponsive daemon after a second, and still exits on q', () =>
    top([], async () => {
      answer = paused
      await pass(2_000)
      assert.match(screen(), /\nthe daemon does not answer; is it paused, or very busy\?$/)
      await press('q')
      assert.equal(exitCode, 0)
    }))

  it('does not retain old responses in memory', () =>
    top([], async () => {
      const answers: WeakRef<Status>[] = []
      answer = () => {
        const fresh = { ...status }
        answers.push(new WeakRef(fresh))
        return Promise.resolve(fresh)
      }
      await pass(20_000)
      collectGarbage()
      const kept = answers.filter((one) => one.deref() !== undefined).length
      assert.ok(kept < 10, `${kept} of ${answers.length} answers are kept`)
    }))

  it('does not switch to the alternate screen before the first response', async () => {
    answer = paused
    await top([], () => pass(1_000))
    assert.equal(own.stdout.text, '')
    assert.match(own.stderr.text, /^hearsay: waiting: the daemon does not answer.*\n$/)
  })

  it('fails if its output is a pipe', async () => {
    own = new PretendedProcess('pipes')
    await top([], () => pass(0))
    assert.match(own.stderr.text, /not a terminal; --once prints a single frame/)
    assert.equal(exitCode, 2)
  })

  it('--once prints whole lines with rates into a pipe', async () => {
    own = new PretendedProcess('pipes')
    own.stdout.columns = 10
    assert.match(
      await printedOnce(),
      /^edge-7 .* 03:00:01Z\n[^]*writes {2}4\.0\/s here[^]*\nedge-8 .* -\n$/,
    )
  })

  it('--once truncates lines to the width of a terminal', async () => {
    own.stdout.columns = 10
    assert.match(await printedOnce(), /^edge-7 {2}h…\n/)
  })

  it('--once does not truncate on a terminal of unknown width', async () => {
    own.stdout.columns = 0
    assert.match(await printedOnce(), /^edge-7 .* 03:00:01Z\n/)
  })
})
