/** What must not keep `hearsayd` from working or from ending. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, readFileSync, writeSync } from 'node:fs'
import path from 'node:path'
import { Home, RunningDaemon } from '../../harness/cli.ts'
import { PROJECT_ROOT } from '../../harness/test-daemon.ts'
import { until } from '../../harness/waits.ts'

describe('hearsayd', function () {
  let home: Home
  beforeEach(() => (home = new Home()))
  afterEach(() => home.close())

  it('exits while a DNS lookup hangs', async function () {
    const report = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
    if (report.header.glibcVersionRuntime === undefined) this.skip()
    // glibc reads this file before it asks for a name without dots, so no question leaves the machine.
    const aliases = home.path('aliases')
    execFileSync('mkfifo', [aliases])
    const flags = ['--bootstrap', 'hub:4001']
    const daemon = await RunningDaemon.start(home, flags, { HOSTALIASES: aliases })
    const writer = await until('the lookup has begun', () => Promise.resolve(opened(aliases)))
    try {
      assert.equal(await daemon.stop(), 0)
      await until('no lookup is left', () => {
        const again = opened(aliases)
        if (again !== undefined) closeSync(again)
        return Promise.resolve(again === undefined || undefined)
      })
    } finally {
      await home.close()
      closeSync(writer)
    }
  })

  it('leaves no DNS resolver process behind', async function () {
    if (process.platform !== 'linux') this.skip()
    const daemon = await RunningDaemon.start(home, ['--bootstrap', '/dns4/localhost/tcp/1'])
    const { pid } = daemon.child
    const child = await until('the child', () =>
      Promise.resolve(
        Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')) || undefined,
      ),
    )
    // It cannot end itself now, as on a busy machine.
    process.kill(child, 'SIGSTOP')
    assert.equal(await daemon.stop(), 0)
    assert.throws(() => process.kill(child, 'SIGKILL'), { code: 'ESRCH' })
  })

  it('works and exits while its log pipe is full', async () => {
    const pipe = home.path('log')
    execFileSync('mkfifo', [pipe])
    const filler = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK)
    assert.throws(() => {
      for (;;) writeSync(filler, Buffer.alloc(4_096))
    }, /EAGAIN/)
    const log = openSync(pipe, 'w')
    const program = path.join(PROJECT_ROOT, 'bin', 'hearsayd')
    const child = spawn(process.execPath, [program, '--data', home.path('d')], {
      stdio: ['ignore', log, log],
    })
    try {
      await home.ok('ready', '--timeout', '60s')
      await home.ok('put', 'k', 'v')
      const exited = once(child, 'exit')
      child.kill()
      assert.deepEqual(await exited, [0, null])
    } finally {
      child.kill('SIGKILL')
      for (const fd of [filler, log]) closeSync(fd)
    }
  })
})

/** A named pipe can be opened for writing only while it has a reader. */
function opened(pipe: string): number | undefined {
  try {
    return openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK)
  } catch {
    return undefined
  }
}
