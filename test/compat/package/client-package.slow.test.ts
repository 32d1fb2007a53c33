/** The packed `hearsay-client` in a new project. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { Written as WrittenOfDaemon } from '../../../src/api/daemon.ts'
import { buildClientPackage } from '../../../src/build/packages/client-package.ts'
import { HearsayError } from '../../../src/client/index.ts'
import type { Written } from '../../../src/client/index.ts'
import { ProxyError } from '../../../src/control/client/proxy-error.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { describeOneMap } from '../../harness/each-map.ts'

// The client repeats this type, and the compiler checks that it lacks no field.
void ((written: Required<Written>): Required<WrittenOfDaemon> => written)

const TYPED = `
import { connect, HearsayError, type Client } from 'hearsay-client'
export async function use(): Promise<string> {
  const map: Client = await connect()
  // @ts-expect-error: the token is a string
  const wrong: number = (await map.put('k', 'v')).token
  return new HearsayError('TIMEOUT', String(wrong)).code
}`

describeOneMap('the package hearsay-client', (world) => {
  const inProject = (...names: string[]): string => world.fleet.path('shop', ...names)
  async function run(command: string, ...args: string[]): Promise<string> {
    const options = { cwd: inProject(), env: { ...process.env, HEARSAY_SOCKET: world.socketPath } }
    return (await promisify(execFile)(command, args, options)).stdout
  }

  before(async () => {
    for (const name of ['tree', 'shop']) mkdirSync(world.fleet.path(name))
    const tarball = buildClientPackage(world.fleet.path('tree'), inProject())
    writeFileSync(inProject('package.json'), '{"name":"shop"}')
    await run('npm', 'install', '--offline', '--no-audit', '--no-fund', tarball)
  })

  it('installs nothing else', () => {
    const installed = readdirSync(inProject('node_modules')).filter((name) => name[0] !== '.')
    assert.deepEqual(installed, ['hearsay-client'])
  })

  it('runs the program of the README, and can be required', async () => {
    const readme = readFileSync(path.join(PROJECT_ROOT, 'README.md'), 'utf8')
    const program = /```ts\n(import \{ connect[^]*?)```/.exec(readme)![1]!
    writeFileSync(inProject('try.mjs'), program.replace('hearsay/client', 'hearsay-client'))
    assert.equal(await run(process.execPath, 'try.mjs'), 'sessions/42 anna\n')
    const required =
      "require('hearsay-client').connect().then((map) => map.get('sessions/42')).then(console.log)"
    assert.equal(await run(process.execPath, '-e', required), 'anna\n')
  })

  it('has types for ES modules and CommonJS that need only those of Node', async () => {
    for (const file of ['typed.mts', 'typed.cts']) writeFileSync(inProject(file), TYPED)
    const modules = path.join(PROJECT_ROOT, 'node_modules')
    const types = ['--types', 'node', '--typeRoots', path.join(modules, '@types')]
    const strict = ['--noEmit', '--strict', '--module', 'node16']
    await run(path.join(modules, '.bin/tsc'), ...strict, ...types, 'typed.mts', 'typed.cts')
  })

  it('has errors that pass instanceof of hearsay/client, and the reverse', async () => {
    const file = pathToFileURL(inProject('node_modules/hearsay-client/index.mjs'))
    const other = (await import(file.href)) as typeof import('../../../src/client/index.ts')
    const error = await other.connect({ socket: inProject('none') }).catch((one: unknown) => one)
    assert.notEqual(other.HearsayError, HearsayError)
    assert.ok(error instanceof HearsayError && !(error instanceof ProxyError))
    assert.ok(new ProxyError('proxy', 502) instanceof other.HearsayError)
    for (const value of [new Error('no'), null, 'text'] as unknown[])
      assert.ok(!(value instanceof HearsayError))
  })
})
