/** An application of the packed library: the service of docs/guides/testing.md, compiled, bundled, and tested by three runners. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesOfTestingGuide, STRICTEST } from '../../harness/guide-project.ts'

/** Each group is installed apart, because a step has a time limit. */
const PACKAGES = [['typescript@7', '@types/node@26', 'zod@4', 'esbuild'], ['vitest@4'], ['jest@30']]

/** Serves one request of each kind to itself. */
const SERVER = `
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect } from 'hearsay/client'
import { addInterest, readProfile } from './profiles.js'

void connect().then(async (map) => {
  const server = createServer(async (request, response) => {
    const user = request.url?.slice(1) ?? ''
    if (request.method === 'POST') await addInterest(map, user, await text(request))
    response.end(JSON.stringify(await readProfile(map, user)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = 'http://127.0.0.1:' + (server.address() as AddressInfo).port + '/anna'
  await fetch(url, { method: 'POST', body: process.argv[2] ?? '' })
  console.log(await (await fetch(url)).text())
  server.close().closeAllConnections()
})
`

const RUN_BUNDLES = `
import { execFileSync } from 'node:child_process'
import { startFleet } from 'hearsay/testing'

const { clients } = await startFleet(['a'])
const env = { HEARSAY_SOCKET: clients.a.socket }
for (const format of ['mjs', 'cjs'])
  execFileSync(process.execPath, ['../image/server.' + format, format], { env, stdio: 'inherit' })
`

/** What the sandbox and the fake timers of a runner could break. */
const sandboxTest = (runner: string, timers: string): string => `
import assert from 'node:assert/strict'
import { expect, test, ${timers} as timers } from '${runner}'
import { HearsayError } from 'hearsay/client'
import { startFleet } from 'hearsay/testing'

test('the client works in a sandbox with fake timers', async () => {
  timers.useFakeTimers()
  const fleet = await startFleet(['a'])
  const map = fleet.clients.a
  await Promise.all(Array.from({ length: 2000 }, (_, at) => map.put('k/' + at, Uint8Array.of(1))))
  await map.put('text', new TextEncoder().encode('v'))
  await map.put('copy', (await map.get('text', { as: 'bytes' }))!)
  expect(await map.getAll('copy')).toStrictEqual(['v'])
  await map.hset('hash', JSON.parse('{"a":"1"}'))
  expect(await map.hgetall('hash')).toStrictEqual({ a: '1' })
  await assert.rejects(map.get('hash'), HearsayError)
  for await (const change of map.watch('text', { signal: new AbortController().signal })) {
    expect(change).toStrictEqual({ key: 'text', value: 'v' })
    break
  }
  timers.useRealTimers()
  await (await map.lease('alive', 'yes')).release()
  await fleet.stop()
})
`

type Run = (cwd: string, program: string, ...args: string[]) => string

/** `work` is a directory without a package.json, as that of a container image. */
export function checkProfileService(work: string, tarball: string, run: Run): void {
  const project = path.join(work, 'service')
  const write = (folder: string, files: Record<string, string>): void => {
    mkdirSync(path.join(project, folder), { recursive: true })
    for (const [name, text] of Object.entries(files))
      writeFileSync(path.join(project, folder, name), text)
  }
  const tool = (name: string, ...args: string[]): string =>
    run(project, path.join(project, 'node_modules/.bin', name), ...args)
  const compilerOptions = { ...STRICTEST, rootDir: 'src', outDir: 'out' }
  write('.', {
    'package.json': '{"name":"service","version":"2.3.1","private":true,"type":"module"}',
    'tsconfig.json': JSON.stringify({ compilerOptions, include: ['src'] }),
  })
  for (const names of [[tarball], ...PACKAGES])
    run(project, 'npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', ...names)

  const library = "export { createDaemon, ControlClient } from 'hearsay'\n"
  write('src', {
    ...filesOfTestingGuide(),
    'server.ts': SERVER,
    'run.ts': RUN_BUNDLES,
    'library.ts': library,
  })
  tool('tsc')
  const tested = run(
    project,
    process.execPath,
    '--test',
    '--test-reporter=tap',
    'out/profiles.test.js',
  )
  assert.match(tested, /^# pass 1$/m)

  for (const [format, ending] of [
    ['esm', 'mjs'],
    ['cjs', 'cjs'],
  ]) {
    const to = [`--format=${format}`, `--outfile=../image/server.${ending}`]
    tool('esbuild', 'src/server.ts', '--bundle', '--platform=node', ...to)
  }
  const served = run(project, process.execPath, 'out/run.js')
  assert.equal(served, '{"interests":["mjs"]}\n{"interests":["cjs","mjs"]}\n')

  const passed = (json: string): number =>
    (JSON.parse(json) as { numPassedTests: number }).numPassedTests
  const LONG = '--testTimeout=120000'
  write('vitest', {
    ...filesOfTestingGuide('vitest'),
    'sandbox.test.ts': sandboxTest('vitest', 'vi'),
  })
  for (const pool of ['forks', 'threads', 'vmThreads'])
    assert.equal(
      passed(tool('vitest', 'run', '--dir=vitest', `--pool=${pool}`, '--reporter=json', LONG)),
      2,
    )

  // Jest has no loader for TypeScript, and by default none for ES modules.
  const jest = '@jest/globals'
  write('jest', { ...filesOfTestingGuide(jest), 'sandbox.test.ts': sandboxTest(jest, 'jest') })
  write('jest-out', { 'package.json': '{}' })
  const sources = ['profiles', 'profiles.test', 'sandbox.test'].map((name) => `jest/${name}.ts`)
  tool('esbuild', ...sources, '--format=cjs', '--outdir=jest-out')
  assert.equal(passed(tool('jest', '--config={"rootDir":"jest-out"}', '--json', LONG)), 2)
}
