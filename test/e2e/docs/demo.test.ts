/** `npm run demo` as somebody sees it whose output is not a terminal. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import type { ChildProcessByStdio } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import path from 'node:path'
import type { Readable, Writable } from 'node:stream'

import { PROJECT_ROOT, until, WAIT_MS } from '../../harness/daemons.ts'

const DEMO = path.join(import.meta.dirname, '../../tools/demo/demo.js')
/** The demo starts three daemons, one after the other. */
const STARTING = { waitMs: 6 * WAIT_MS }

describe('the demo', () => {
  let started: Running | undefined
  // It ends its daemons itself.
  afterEach(() => started?.child.kill('SIGTERM'))

  const start = (...args: string[]): Running => (started = new Running(...args))

  it('checks every statement that it prints, and prints plain text', async () => {
    const { code, out } = await run()
    assert.equal(code, 0, out)
    const lines = out.trimEnd().split('\n')
    const claims = lines.filter((line) => line.startsWith('  ✓ '))
    assert.match(out, new RegExp(`\n\nAll ${claims.length} claims held, in [\\d.]+ s\\.\n\n`))
    assert.equal(lines.at(-1), '  npm start')
    assert.ok(claims.length >= 20, out)
    // oxlint-disable-next-line no-control-regex
    assert.doesNotMatch(out, /[\u001B\r]/)
  })

  it('leaves no process and no file behind when it is interrupted', async () => {
    const demo = start()
    await until('two daemons to run', () => demo.daemons.length >= 2, STARTING)
    demo.child.kill('SIGINT')
    assert.equal(await demo.ended, 130)
    assertNothingLeft(demo)
  })

  it('fails with the cause if a daemon is killed, and leaves nothing behind', async () => {
    const demo = start()
    await until('the load to begin', () => demo.out.includes('Loading'), STARTING)
    process.kill(demo.daemons[1]!.pid, 'SIGKILL')
    assert.equal(await demo.ended, 1, demo.out)
    assert.match(demo.out, /\n\nThe demo failed: b ended by itself\.\n$/)
    assert.match(demo.out, /^ {2}a: context /m)
    assertNothingLeft(demo)
  })

  it('lets the user partition and heal the cluster by keyboard in web UI mode (--page)', async () => {
    const demo = start('--page')
    const link = await until('the link', () => /http:\S+/.exec(demo.out)?.[0], STARTING)
    assert.equal((await fetch(link)).status, 200)
    demo.child.stdin.write('c\n')
    await until('the cut', () => demo.out.includes('Rome is cut off.'))
    demo.child.stdin.write('h\n')
    await until('the end of the cut', () => demo.out.includes('Healed.'))
    demo.child.stdin.write('q\n')
    assert.equal(await demo.ended, 0)
    await assert.rejects(fetch(link))
  })
})

class Running {
  readonly child: ChildProcessByStdio<Writable, Readable, null>
  readonly ended: Promise<number | null>
  out = ''

  constructor(...args: string[]) {
    this.child = spawn(process.execPath, [DEMO, ...args], {
      cwd: PROJECT_ROOT,
      stdio: ['pipe', 'pipe', 'ignore'],
    })
    this.child.stdout.on('data', (chunk: Buffer) => (this.out += chunk.toString()))
    this.ended = once(this.child, 'close').then(([code]) => code as number | null)
  }

  get daemons(): { pid: number; data: string }[] {
    return [...this.out.matchAll(/ process (\d+) {2}data (\S+)/g)].map(([, pid, data]) => ({
      pid: Number(pid),
      data: data!,
    }))
  }
}

function assertNothingLeft(demo: Running): void {
  for (const { pid, data } of demo.daemons) {
    assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' })
    assert.equal(existsSync(data), false)
  }
}

function run(): Promise<{ code: number; out: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [DEMO], { cwd: PROJECT_ROOT }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), out: `${stdout}${stderr}` })
    })
  })
}
