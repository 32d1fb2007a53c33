/** A command for keys loads little, and behaves as it does in the whole program. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import path from 'node:path'
import { buildSingleCommandCli } from '../../../src/cli/key-program.ts'
import { runProgram } from '../../../src/cli/program.ts'
import { run } from '../../../src/cli/run.ts'
import { Home, RunningDaemon } from '../../harness/cli.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { shownBy } from '../../harness/typing.ts'

describe('CLI startup', () => {
  it('loads only a small bundle for "get", without undici or crypto', () => {
    const report = `data:text/javascript,process.on('exit', () => console.log(process.moduleLoadList.join()))`
    const args = ['--import', report, path.join(PROJECT_ROOT, 'bin/hearsay'), 'get', '--help']
    const loaded = execFileSync(process.execPath, args, { encoding: 'utf8', env: {} })
    assert.match(loaded, /NativeModule http\b/)
    assert.doesNotMatch(loaded, /undici|NativeModule crypto/)
    assert.ok(statSync(path.join(PROJECT_ROOT, 'dist/program/hearsay.js')).size < 300_000)
  })

  it('starts a daemon without the Unicode tables, which only a terminal needs', async () => {
    const home = new Home()
    const env = { NODE_OPTIONS: '--import=data:text/javascript,Intl.Segmenter=undefined' }
    try {
      assert.equal(await (await RunningDaemon.start(home, [], env)).stop(), 0)
    } finally {
      await home.close()
    }
  })

  for (const [line, isShort] of [
    ['get --help', true],
    ['--json --data=x --map get rm --help', true],
    ['zadd --help', true],
    ['get', true],
    ['put a b c', true],
    ['get a --data', true],
    ['del --from --dry-run', true],
    ['list --nonsense', true],
    ['--help get', false],
    ['--data get status --help', false],
    ['gte a', false],
  ] as const) {
    it(`gives the same output for "hearsay ${line}" whether or not all subcommands are loaded`, async () => {
      const args = line.split(' ')
      assert.equal(buildSingleCommandCli(args) !== undefined, isShort)
      assert.deepEqual(await shownBy(() => run(args)), await shownBy(() => runProgram(args)))
    })
  }
})
