/** `hearsay import` from a real redis-server: its files, and the server itself. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { SkipReport } from '../../../src/import/file-key.ts'
import { readServer } from '../../../src/import/redis/server.ts'
import { freePort, PROJECT_ROOT, skipBecause, useFleet } from '../../harness/daemons.ts'
import { compareImports, startRedis } from '../../harness/redis-source.ts'

/** Needs no daemon. */
function dryRun(args: string[], env = {}) {
  const program = path.join(PROJECT_ROOT, 'bin/hearsay')
  const { status, stdout, stderr } = spawnSync(program, ['import', '--dry-run', ...args], {
    encoding: 'utf8',
    env: { ...process.env, REDISCLI_AUTH: '', ...env },
  })
  assert.ok(!stderr.includes('hunter2'), stderr)
  return `${status} ${stdout}${stderr}`
}

describe('an import from Redis', () => {
  const fleet = useFleet()
  const needs = (context: Mocha.Context, program: string, flag = '--version'): void => {
    if (spawnSync(program, [flag]).status !== 0) skipBecause(context, `${program} is not installed`)
  }

  it('yields the same random data from a snapshot, an append-only file, and the live server', async function () {
    needs(this, 'redis-server')
    await compareImports(fleet(), await fleet().start(), { commands: 2400 })
  })

  it('logs in with a password from a file or a variable, and never shows it', async function () {
    needs(this, 'redis-server')
    const port = await freePort()
    const settings = ['--port', `${port}`, '--bind', '127.0.0.1', '--requirepass', 'hunter2']
    const { client, dir } = await startRedis(fleet(), settings)
    await client.all(
      ['AUTH hunter2', 'ACL SETUSER ann on >read ~* +@read +@connection +info', 'SET a 1']
        .concat('SELECT 1', 'XADD l * f 1')
        .map((line) => line.split(' ')),
    )
    const file = path.join(dir, 'secret')
    writeFileSync(file, 'hunter2\r\n')
    const url = `redis://127.0.0.1:${port}`
    assert.match(dryRun([url, '--password-file', file]), /^1 a\n.*cannot import 1 stream /)
    assert.match(
      dryRun([url, '--password-file', file, '--allow-incomplete']),
      /^0 a\n.*left out: 1 stream\n/,
    )
    assert.match(
      dryRun([`redis://ann@127.0.0.1:${port}/0`], { REDISCLI_AUTH: 'read' }),
      /^0 a\n.*left out: 1 key in other databases/,
    )
    assert.match(dryRun([url]), /^1 .*NOAUTH.*--password-file.*nothing was imported/)
    assert.match(dryRun([url], { REDISCLI_AUTH: 'hunter22' }), /^1 .*WRONGPASS/)
    assert.match(dryRun([`redis://:hunter2@127.0.0.1:${port}`]), /^2 .*the URL has a password/)
    assert.match(dryRun([url, '--password-file', 'hunter2']), /^2 .*--password-file: no such file/)
  })

  it("verifies the server's certificate, and presents a client certificate", async function () {
    needs(this, 'redis-server')
    needs(this, 'openssl', 'version')
    const [key, cert] = [path.join(fleet().dir, 'key.pem'), path.join(fleet().dir, 'cert.pem')]
    const request =
      'req -x509 -newkey rsa:2048 -nodes -subj /CN=r -addext subjectAltName=IP:127.0.0.1'
    spawnSync('openssl', [...request.split(' '), '-keyout', key, '-out', cert])
    const port = await freePort()
    const files = ['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', cert]
    const settings = ['--tls-port', `${port}`, '--bind', '127.0.0.1', ...files]
    if (
      spawnSync('redis-server', [...files, '--port', '0'], { cwd: fleet().dir }).stderr.includes(
        'Bad directive',
      )
    ) {
      skipBecause(this, 'redis-server was built without TLS')
    }
    const { client } = await startRedis(fleet(), settings)
    await client.say('SET a 1')
    const url = `rediss://127.0.0.1:${port}`
    assert.match(dryRun([url]), /^1 .*self.signed certificate.*--tls-ca/)
    assert.match(dryRun([url, '--tls-ca', cert, '--tls-cert', cert, '--tls-key', key]), /^0 a\n/)
  })

  it('fails if the server goes away before the last key', async function () {
    needs(this, 'redis-server')
    const redis = await startRedis(fleet())
    await redis.client.all(Array.from({ length: 1000 }, (_, n) => ['SET', n, n]))
    const { keys, close } = await readServer({ path: redis.socket }, new SkipReport(), {})
    await assert.rejects(async () => {
      for await (const _ of keys) {
        redis.kill()
        await redis.client.closed()
      }
    }, /the server closed the connection/)
    close?.()
  })

  it('reports an error if the keys in a command file do not fit into the heap', () => {
    const file = path.join(fleet().dir, 'commands')
    const line = (n: number): string => `RPUSH ${String(n).padStart(1000, '0')} 1\n`
    writeFileSync(file, Array.from({ length: 35_000 }, (_, n) => line(n)).join(''))
    const result = dryRun([file], { NODE_OPTIONS: '--max-old-space-size=32' })
    assert.match(result, /^1 .*do not fit into a heap.*nothing was imported/)
  })

  it('reports a refused connection', async () => {
    const url = `redis://127.0.0.1:${await freePort()}`
    assert.match(dryRun([url]), /^1 .*ECONNREFUSED.*nothing was imported/)
  })
})
