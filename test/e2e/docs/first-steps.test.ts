/** What a new user meets: a clone that is not built yet, and a daemon inside of one's own program. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'

import { PROJECT_ROOT } from '../../harness/daemons.ts'

describe('a git clone that is not installed or built', () => {
  let clone: string

  beforeEach(() => {
    clone = mkdtempSync(path.join(tmpdir(), 'hearsay clone #'))
    cpSync(path.join(PROJECT_ROOT, 'bin'), path.join(clone, 'bin'), { recursive: true })
    cpSync(path.join(PROJECT_ROOT, 'package.json'), path.join(clone, 'package.json'))
  })

  afterEach(() => rmSync(clone, { recursive: true }))

  function refusal(program: string, ...flags: string[]): string {
    const args = [...flags, path.join(clone, 'bin', program), '--version']
    const ran = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.deepEqual([ran.status, ran.stdout], [1, ''])
    return ran.stderr
  }

  it('names the version of Node that it needs', () => {
    const older =
      'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"24.1.0"})'
    assert.match(
      refusal('hearsayd', '--import', older),
      /^hearsayd: it needs Node 26, and this is v/,
    )
  })

  it('prints the command that installs the packages', () => {
    for (const program of ['hearsay', 'hearsayd']) {
      const expected = `${program}: its packages are not installed. In ${clone}/ type: npm ci\n`
      assert.equal(refusal(program), expected)
    }
  })

  it('prints the command that builds it', () => {
    symlinkSync(path.join(PROJECT_ROOT, 'node_modules'), path.join(clone, 'node_modules'))
    mkdirSync(path.join(clone, 'dist'))
    for (const program of ['hearsay', 'hearsayd']) {
      const expected = `${program}: it is not built yet. In ${clone}/ type: npm run build\n`
      assert.equal(refusal(program), expected)
    }
  })
})

describe('a program that embeds a daemon', () => {
  const library = pathToFileURL(path.join(PROJECT_ROOT, 'dist/src/index.js')).href
  const PROGRAM = `
    import { createDaemon, defaultConfig } from '${library}'
    const log = Object.fromEntries(['trace', 'debug', 'info', 'warn', 'error', 'fatal'].map((name) => [name, () => {}]))
    const daemon = await createDaemon(defaultConfig(process.env.DATA), { log: { ...log, child: () => log } })
    await daemon.put(Buffer.from('greeting'), Buffer.from('hello'))
    console.log(Buffer.from(daemon.get(Buffer.from('greeting')).siblings[0].value).toString())
    await daemon.stop()`

  it('writes and reads without any setup', () => {
    const data = mkdtempSync(path.join(tmpdir(), 'hs-'))
    try {
      const args = ['--input-type=module', '--eval', PROGRAM]
      const ran = spawnSync(process.execPath, args, {
        encoding: 'utf8',
        env: { ...process.env, DATA: data },
      })
      assert.deepEqual([ran.stderr, ran.stdout, ran.status], ['', 'hello\n', 0])
    } finally {
      rmSync(data, { recursive: true })
    }
  })
})
