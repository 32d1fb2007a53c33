/** The form of the daemon's log. Each line is written at once, so an exit cannot lose it. */
import assert from 'node:assert/strict'

import { createLogger } from '../../../../src/cli/hearsayd/log.ts'
import { HearsayError } from '../../../../src/errors.ts'
import { PretendedProcess } from '../../../harness/pretended-process.ts'

const JSON_LINE =
  /^\{"level":40,"time":"[\d-]+T[\d:.]+Z","pid":\d+,"name":"a","keys":2,"msg":"look"\}\n$/
const TEXT_LINE = /^\[\d\d:\d\d:\d\d\.\d{3}\] WARN: look \{"keys":2\}\n$/

function logged(
  own: PretendedProcess,
  pretty: boolean | 'auto',
  fields: object = { keys: 2 },
): Promise<string> {
  return own.during(async ({ stdout }) => {
    const log = await createLogger({ level: 'warn', pretty }, 'a')
    log.info('below the level')
    log.warn(fields, 'look')
    return stdout.text
  })
}

describe('the log of hearsayd', () => {
  const cases = [
    ['pipes', 'auto', JSON_LINE],
    ['pipes', true, TEXT_LINE],
    ['terminal', 'auto', TEXT_LINE],
    ['terminal', false, JSON_LINE],
  ] as const
  for (const [on, pretty, line] of cases) {
    it(`is ${line === JSON_LINE ? 'JSON' : 'text'} when written to ${on === 'pipes' ? 'a pipe' : 'a terminal'} with log.pretty=${pretty}`, async () => {
      assert.match(await logged(new PretendedProcess(on), pretty), line)
    })
  }

  for (const pretty of [false, true]) {
    for (const code of ['ENOSPC', 'EAGAIN', 'EIO']) {
      it(`buffers lines during ${code}, and counts those dropped beyond the limit (pretty: ${pretty})`, async () => {
        const text = await new PretendedProcess('pipes').during(async (own) => {
          const log = await createLogger({ level: 'warn', pretty }, 'a')
          own.writeError = code
          for (let line = 0; line < 1_000; line++) log.warn(`early ${'x'.repeat(1_000)}`)
          own.writeError = undefined
          log.warn('late')
          return own.stdout.text
        })
        const lines = text.trimEnd().split('\n')
        const [notice, late] = lines.splice(-2)
        assert.ok(lines.length > 0 && lines.every((line) => line.includes('early')))
        assert.match(notice!, new RegExp(`"lines":${1_000 - lines.length}\\b`))
        assert.match(late!, /late/)
      })
    }
  }

  it('has colours only on a terminal', async () => {
    for (const on of ['terminal', 'pipes'] as const) {
      const own = new PretendedProcess(on)
      own.stdout.colours = true
      assert.equal((await logged(own, true)).includes('\x1b['), on === 'terminal', on)
    }
  })

  it('has a stack only for an unexpected error', async () => {
    const of = (err: Error) => logged(new PretendedProcess('pipes'), false, { err })
    assert.match(
      await of(new HearsayError('STORE_FAILED', 'full')),
      /"err":\{"type":"HearsayError","code":"STORE_FAILED","message":"full"\}/,
    )
    assert.match(await of(new TypeError('oops')), /"stack":"TypeError: oops/)
  })
})
