/**
 * `npm run campaign -- package-check`: the package as users get it. Packs it, looks at what is inside, installs it globally into an empty
 * prefix and as a library into an empty project, and uses both: daemons that agree, commands, help, profiles, completion,
 * types. Then the same with the archive and the .deb for this machine. Needs the registry, and some minutes; so it is for the
 * night and for releases, not for `npm test`.
 *
 * As root, `npm run campaign -- package-check ROOT` also installs, upgrades and removes the .deb in a root that debootstrap has made.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import path from 'node:path'
import { freePort, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import { Postgres } from '../../harness/postgres.ts'
import { program } from '../../harness/program.ts'
import { WireClient } from '../../harness/redis.ts'
import { checkProfileService } from './profile-service.ts'

const command = program(
  'npm run campaign -- package-check',
  'Installs and uses the npm package, the archive and the .deb.',
)
  .argument(
    '[root]',
    'a Debian root of debootstrap, in which the .deb is installed too; needs root',
  )
  .option('--library', 'only as a library')
  .parse()
const [debianRoot] = command.args
const isLibraryOnly = command.opts<{ library?: true }>().library === true

const work = mkdtempSync(path.join(tmpdir(), 'hearsay-package-'))
const prefix = path.join(work, 'prefix')
const running: ChildProcess[] = []

function step(what: string): void {
  process.stdout.write(`- ${what}\n`)
}

/** Registry, proxies and certificates of this machine; no settings of hearsay, and of npm only what was downloaded before. */
const env: NodeJS.ProcessEnv = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(HEARSAY|npm)_/i.test(name)),
  ),
  HOME: work,
  PATH: [path.join(prefix, 'bin'), path.dirname(process.execPath), '/usr/bin', '/bin'].join(':'),
  npm_config_cache: path.join(homedir(), '.npm'),
  npm_config_registry: process.env['npm_config_registry'] ?? 'https://registry.npmjs.org/',
  npm_config_update_notifier: 'false',
}

/** An installation from a registry that is slow; beyond it something hangs. */
const STEP_TIMEOUT_MS = 5 * 60_000

function run(cwd: string, program: string, ...args: string[]): string {
  // What npm complains about should be seen; that a daemon is not there yet should not.
  return execFileSync(program, args, {
    cwd,
    env,
    encoding: 'utf8',
    timeout: STEP_TIMEOUT_MS,
    stdio: ['ignore', 'pipe', program === 'npm' ? 'inherit' : 'pipe'],
  })
}

interface Packed {
  filename: string
  size: number
  unpackedSize: number
  files: { path: string }[]
}

function pack(): string {
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', work]
  const [packed] = JSON.parse(run(PROJECT_ROOT, 'npm', ...args)) as Packed[]
  assert.ok(packed !== undefined)
  const files = packed.files.map((file) => file.path)
  step(
    `packed ${files.length} files, ${Math.round(packed.size / 1024)} KiB (${Math.round(packed.unpackedSize / 1024)} KiB unpacked)`,
  )
  for (const wanted of [
    'bin/hearsay',
    'bin/hearsayd',
    'dist/src/index.js',
    'dist/src/index.d.ts',
    'dist/src/client/index.js',
    'dist/src/client/index.d.ts',
    'dist/src/client/index.cjs',
    'dist/src/testing/index.cjs',
    'config/default.yaml',
    'config/lan.yaml',
    'config/hearsayd.service',
    'config/hearsay-append@.service',
    'config/hearsay-forward@.service',
    'config/alerts.yaml',
    'docs/operating/setup.md',
    'README.md',
    'LICENSE',
  ]) {
    assert.ok(files.includes(wanted), `${wanted} is not in the package`)
  }
  const strays = files.filter((file) =>
    /^(src|test|dist\/test|node_modules)\/|tsbuildinfo/.test(file),
  )
  assert.deepEqual(strays, [], 'files that nobody needs')
  return path.join(work, packed.filename)
}

/** Starts a daemon that was installed; waits until it answers. */
async function daemon(name: string, ...args: string[]): Promise<void> {
  const data = path.join(work, name)
  const child = spawn('hearsayd', ['--data', data, '--name', name, ...args], {
    env,
    stdio: 'ignore',
  })
  running.push(child)
  await until(`${name} to answer`, () => {
    assert.equal(child.exitCode, null, `${name} ended`)
    try {
      return hearsay(name, 'id') !== ''
    } catch {
      return false
    }
  })
}

function hearsay(name: string, ...args: string[]): string {
  return run(work, 'hearsay', '--socket', path.join(work, name, 'hearsay.sock'), ...args)
}

async function globally(tarball: string): Promise<void> {
  mkdirSync(prefix)
  run(work, 'npm', 'install', '--global', '--prefix', prefix, '--no-audit', '--no-fund', tarball)
  step(`npm install -g into an empty prefix: hearsay ${run(work, 'hearsay', '--version').trim()}`)
  step(`it takes ${parseInt(run(work, 'du', '-sm', prefix))} MB on disk`)
  await useInstalled(path.join(prefix, 'lib/node_modules/hearsay'))
}

/** The programs are those in the PATH. */
async function useInstalled(home: string): Promise<void> {
  const settings = run(work, 'hearsay', 'help', 'config')
  for (const profile of settings.match(/\/\S+\.yaml/g)?.slice(0, 3) ?? []) {
    if (profile.startsWith(home)) assert.ok(existsSync(profile), `${profile} is not there`)
  }
  for (const shell of ['bash', 'zsh', 'fish']) {
    assert.match(run(work, 'hearsay', 'completion', shell), /network-key/)
  }
  assert.match(run(work, 'hearsay', 'help', 'siblings'), /--version-token/)
  step('help, profiles and completion are there')
  const address = `/ip4/127.0.0.1/tcp/${await freePort()}`
  const profile = path.join(home, 'config/one-machine.yaml')
  await daemon('a', '--config', profile, '--listen', address)
  await daemon('b', '--config', profile, '--bootstrap', address)
  hearsay('a', 'put', 'greeting', 'hello')
  await until('b to have it', () => {
    try {
      return hearsay('b', 'get', 'greeting') === 'hello'
    } catch {
      return false
    }
  })
  assert.match(hearsay('b', 'doctor'), /All is well/)
  assert.match(hearsay('b', 'top', '--once'), /\na +agrees/)
  step('two daemons from the package agree, and doctor has nothing to say')
  await loadsOnDemand('a')
  await forwards('a')
  await servesPage('a')
  for (const child of running.splice(0)) {
    child.kill('SIGTERM')
    await until('a clean end', () => child.exitCode === 0)
  }
  for (const name of ['a', 'b']) rmSync(path.join(work, name), { recursive: true })
}

async function forMachines(debianRoot: string | undefined): Promise<void> {
  const builder = path.join(PROJECT_ROOT, 'dist/src/build/packages/packages.js')
  const [archive = '', deb = ''] = run(work, process.execPath, builder, process.arch).split('\n')
  run(work, 'tar', '-xzf', archive)
  run(work, 'dpkg-deb', '-x', deb, 'deb')
  const unpacked = path.join(work, path.basename(archive, '.tar.gz'))
  // The Node of this machine must not be used.
  mkdirSync(path.join(work, 'no-node'))
  writeFileSync(path.join(work, 'no-node/node'), '#!/bin/sh\nexit 1\n', { mode: 0o755 })
  const usual = env['PATH']
  for (const [file, bin, home] of [
    [archive, `${unpacked}/bin`, unpacked],
    [deb, `${work}/deb/usr/bin`, `${work}/deb/usr/lib/hearsay`],
  ] as const) {
    step(`${path.basename(file)}, without Node`)
    env['PATH'] = `${bin}:${work}/no-node:/usr/bin:/bin`
    await useInstalled(home)
  }
  env['PATH'] = `${usual}:/usr/sbin:/sbin`
  if (debianRoot === undefined)
    return step('the .deb was not installed: name a Debian root for that')
  copyFileSync(deb, path.join(debianRoot, 'tmp/hearsay.deb'))
  const script = readFileSync(path.join(PROJECT_ROOT, 'test/compat/package/debian-root.sh'), 'utf8')
  const apart = ['--pid', '--fork', '--kill-child', '--mount-proc', `--root=${debianRoot}`]
  run(
    work,
    'unshare',
    ...apart,
    '/usr/bin/env',
    '-i',
    'PATH=/usr/sbin:/usr/bin:/sbin:/bin',
    'sh',
    '-c',
    script,
    'sh',
    String(await freePort()),
  )
  step('in a Debian root it installs, replicates, and keeps its data in an upgrade and a purge')
}

/** These parts are separate files, a thread or WebAssembly, and a start does not need them. */
async function loadsOnDemand(name: string): Promise<void> {
  const redis = new WireClient(path.join(work, name, 'hearsay-redis.sock'))
  const reply = await redis.ask('EVAL', "return redis.call('GET', KEYS[1])", 1, 'greeting')
  redis.end()
  assert.equal(reply.text, 'hello')
  writeFileSync(path.join(work, 'template'), '{{ "greeting" | get | upcase }}')
  assert.equal(hearsay(name, 'render', 'template', '-'), 'HELLO')
  step('a Lua script runs, and a template is rendered')
}

/** `pg` is loaded on use. */
async function forwards(name: string): Promise<void> {
  const postgres = await Postgres.create()
  try {
    hearsay(name, 'put', 'out/1', '21.5')
    hearsay(name, 'forward', 'out/', '--once', '--to', postgres.url)
    assert.deepEqual(await postgres.query('select value from hearsay'), [{ value: '21.5' }])
  } finally {
    await postgres.close()
  }
  step('forward delivers to PostgreSQL')
}

async function servesPage(name: string): Promise<void> {
  const socket = path.join(work, name, 'hearsay.sock')
  const web = spawn('hearsay', ['--socket', socket, 'web'], { env, stdio: ['ignore', 'pipe', 2] })
  running.push(web)
  const [printed] = (await once(web.stdout!, 'data')) as [Buffer]
  const link = printed.toString().trim()
  for (const file of ['', 'page.js', 'page.css', 'icon.svg']) {
    const { status } = await fetch(new URL(`/${file}`, link))
    assert.equal(status, 200, `the page has no /${file}`)
  }
  web.kill('SIGKILL')
  running.splice(running.indexOf(web), 1)
  step('hearsay web serves its page')
}

function asLibrary(tarball: string): void {
  const project = path.join(work, 'project')
  mkdirSync(project)
  writeFileSync(path.join(project, 'package.json'), '{"name":"x","private":true,"type":"module"}')
  run(
    project,
    'npm',
    'install',
    '--no-audit',
    '--no-fund',
    tarball,
    'typescript@7',
    '@types/node@26',
  )
  const source = `
import { createDaemon, defaultConfig } from 'hearsay'
import type { Daemon } from 'hearsay'
import { connect } from 'hearsay/client'
import { Redis } from 'ioredis'
import pino from 'pino'
const daemon: Daemon = await createDaemon(defaultConfig(process.argv[2]), { log: pino({ level: 'silent' }) })
await daemon.put(Buffer.from('greeting'), Buffer.from('hello'))
console.log(Buffer.from(daemon.get(Buffer.from('greeting'))?.siblings[0]?.value ?? []).toString())
const map = await connect({ socket: \`\${process.argv[2]}/hearsay.sock\` })
const greeting: string | undefined = await map.get('greeting')
const bytes: Uint8Array | undefined = await map.get('greeting', { as: 'bytes' })
console.log(greeting, bytes?.length)
const redis = new Redis(\`\${process.argv[2]}/hearsay-redis.sock\`)
console.log(await redis.eval('return 6 * 7', 0))
await redis.quit()
await daemon.stop()
`
  writeFileSync(path.join(project, 'main.mts'), source)
  run(
    project,
    path.join(project, 'node_modules/.bin/tsc'),
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--types',
    'node',
    '--skipLibCheck',
    'main.mts',
  )
  const said = run(project, process.execPath, 'main.mjs', path.join(work, 'library'))
  assert.equal(said, 'hello\nhello 5\n42\n')
  step('as a library it compiles against its types, writes and reads; so does its client')
}

try {
  const tarball = pack()
  asLibrary(tarball)
  checkProfileService(work, tarball, run)
  step(
    'a strict project builds and bundles a service, and tests it with node:test, Vitest and Jest',
  )
  if (!isLibraryOnly) {
    await globally(tarball)
    await forMachines(debianRoot === undefined ? undefined : path.resolve(debianRoot))
  }
  step('all is well')
} finally {
  for (const child of running) child.kill('SIGKILL')
  rmSync(work, { recursive: true, force: true })
}
