/**
 * A few of the kills of `npm run campaign -- power-loss`, and proof that the checker detects a
 * loss.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { useFleet } from '../../harness/daemons.ts'
import { PowerLoss, traced } from '../../harness/power-loss.ts'
import { Seeded } from '../../harness/seeded.ts'
import { needsStrace } from '../../harness/strace.ts'
import { WAIT_MS } from '../../harness/waits.ts'
import { endDuringMerges } from '../../tools/campaigns/scenarios/merges.ts'
import { Kills } from '../../tools/campaigns/scenarios/killed.ts'
import type { Killed } from '../../tools/campaigns/scenarios/killed.ts'

const KILLS = 5

describe('crash safety:', function () {
  // Bounds what hangs; a slow machine must not fail.
  this.timeout(20 * WAIT_MS)
  const fleet = useFleet()

  it(`no acknowledged write is lost when daemons are killed ${KILLS} times`, async () => {
    const world = await Kills.start(fleet(), { seed: 1, daemons: 3, losesPower: false })
    const killed: Killed[] = []
    while (killed.length < KILLS) killed.push(...(await world.run()))
    await world.agree()
    assert.ok(world.acknowledged > 0)
  })

  it('killing or stopping a daemon during a LevelDB compaction causes no loss or damage', async () => {
    assert.ok((await endDuringMerges(fleet(), 4, 4)) > 0)
  })

  it('no acknowledged write is lost, even if a crash discards all unsynced data', async function () {
    needsStrace(this)
    const world = await Kills.start(fleet(), { seed: 2, daemons: 1, losesPower: true })
    const killed: Killed[] = []
    while (killed.length < 3) killed.push(...(await world.run()))
    await world.agree()
    assert.ok(killed.some(({ writes, names }) => writes + names > 0))
  })

  it('the test harness detects data loss if the daemon skips fsync (negative control)', async function () {
    needsStrace(this)
    const options = { seed: 3, daemons: 1, losesPower: true, withoutSync: true }
    const world = await Kills.start(fleet(), options)
    const many = async (): Promise<void> => {
      for (let run = 0; run < 10; run++) await world.run()
    }
    // A store that has lost its lists may refuse to start, or LevelDB repairs it and moves files away.
    const noticed = [
      'lost: ',
      'records are missing',
      'went back',
      'ended before it was ready',
      'a name moved to another directory',
    ]
    await assert.rejects(many(), new RegExp(noticed.join('|')))
    for (const daemon of fleet().daemons) daemon.unexpectedExits.length = 0
  })
})

describe('the power loss simulator', function () {
  const fleet = useFleet()

  /** Runs a script in the directory, and returns the model of what the script did there. */
  function modelOf(script: string): { directory: string; power: PowerLoss } {
    const directory = path.join(fleet().dir, 'd')
    const trace = path.join(fleet().dir, 'trace')
    mkdirSync(directory)
    writeFileSync(path.join(directory, 'old'), 'before')
    const power = new PowerLoss(directory)
    const head = `const fs = require('node:fs'); const at = (name) => ${JSON.stringify(`${directory}/`)} + name;`
    const [program, ...args] = [...traced(trace).filter((one) => one !== '-D'), process.execPath]
    const ran = spawnSync(program, [...args, '-e', head + script], { encoding: 'utf8' })
    assert.equal(ran.status, 0, ran.stderr)
    power.take(readFileSync(trace, 'latin1'))
    return { directory, power }
  }

  const SYNC = `const sync = (name) => { const fd = fs.openSync(at(name), 'r+'); fs.fsyncSync(fd); fs.closeSync(fd) };
    const syncNames = () => { const fd = fs.openSync(at('')); fs.fsyncSync(fd); fs.closeSync(fd) };`

  it('keeps a directory whose mkdir was interrupted by a kill', () => {
    const directory = path.join(fleet().dir, 'd')
    const inner = path.join(directory, 'inner')
    mkdirSync(inner, { recursive: true })
    writeFileSync(path.join(inner, 'file'), 'synced')
    const power = new PowerLoss(directory)
    power.take(`1 mkdir("${inner}", 0700 <unfinished ...>\n1 +++ killed by SIGKILL +++\n`)
    power.lose(new Seeded(1, 'loss'))
    assert.equal(readFileSync(path.join(inner, 'file'), 'utf8'), 'synced')
  })

  for (const result of ['-1 (errno 18446744073709551615)', '1']) {
    it(`does not believe the result ${result} of a write that strace reads during a kill`, () => {
      const directory = path.join(fleet().dir, 'd')
      const file = path.join(directory, 'log')
      mkdirSync(directory)
      const power = new PowerLoss(directory)
      writeFileSync(file, 'abcdef')
      const trace = [
        `openat(AT_FDCWD, "${file}", O_WRONLY|O_CREAT, 0644) = 3<${file}>`,
        `write(3<${file}>, "abc", 3) = 3`,
        `write(3<${file}>, "def", 3) = ${result}`,
        '+++ killed by SIGKILL +++',
      ]
      power.take(trace.map((line) => `1 ${line}\n`).join(''))
      assert.deepEqual(power.differences(), [])
    })
  }

  it('keeps what was synced, and loses or damages the rest', function () {
    needsStrace(this)
    const { directory, power } = modelOf(`${SYNC}
      fs.writeFileSync(at('a'), Buffer.alloc(10_000, 1)); sync('a');
      fs.renameSync(at('old'), at('new')); syncNames();
      fs.appendFileSync(at('a'), Buffer.alloc(10_000, 2));
      fs.writeFileSync(at('b'), 'b"\\\\\\n\\0\\x01' + '7é'); sync('b');
      fs.mkdirSync(at('c')); fs.unlinkSync(at('new'))`)
    assert.deepEqual(power.differences(), [])
    const lengths = new Set<number>()
    const names = new Set<string>()
    for (let seed = 0; seed < 100; seed++) {
      power.lose(new Seeded(seed, 'loss'))
      const found = ['a', 'b', 'c', 'new', 'old'].filter((name) =>
        existsSync(path.join(directory, name)),
      )
      names.add(found.join())
      const a = readFileSync(path.join(directory, 'a'))
      lengths.add(a.length)
      assert.deepEqual(a.subarray(0, 10_000), Buffer.alloc(10_000, 1))
      assert.ok(a.subarray(10_000).every((byte) => byte === 2 || byte === 0))
      if (found.includes('b')) {
        assert.equal(readFileSync(path.join(directory, 'b'), 'utf8'), 'b"\\\n\0\x017é')
      }
    }
    // Page by page. One of the cases is 20,000 bytes without their middle.
    assert.deepEqual(
      [...lengths].sort((x, y) => x - y),
      [10_000, 12_288, 16_384, 20_000],
    )
    assert.deepEqual([...names].sort(), ['a,b,c', 'a,b,c,new', 'a,b,new', 'a,new'])
  })

  it('throws on an unknown system call', function () {
    needsStrace(this)
    assert.throws(() => modelOf(`fs.linkSync(at('old'), at('other'))`), /does not know link/)
  })
})
