/** `hearsay ready` in a script, and a real Prometheus at the metrics port. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { statSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { Home } from '../../harness/cli.ts'
import { freePort, PROJECT_ROOT, until } from '../../harness/daemons.ts'

const lack =
  spawnSync('prometheus', ['--version']).status === 0 ? '' : ' (skipped: needs prometheus)'

describe('a deployed daemon', function () {
  let home: Home
  beforeEach(() => (home = new Home()))
  afterEach(() => home.close())

  it('keeps "hearsay ready --timeout forever" blocked until it has started and synced', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const waiting = home.hearsay('ready', '--timeout', 'forever').then(async ({ code, out }) => {
      return [code, out, await home.ok('ready', '--json')] as const
    })
    home.spawn('hearsayd', ['--bootstrap', address])
    await until('it is syncing', async () => (await home.hearsay('ready')).code === 1)
    const late = await home.hearsay('ready', '--timeout', '10ms', '--json')
    assert.equal(late.code, 1)
    assert.deepEqual(JSON.parse(late.out), { ready: false, completeness: { state: 'syncing' } })
    home.spawn('hearsayd', ['--data', home.path('old'), '--listen', address])
    const [code, out, json] = await waiting
    assert.deepEqual([code, out], [0, 'ready\n'])
    assert.match(json, /"ready": ?true/)
  })

  it('creates the directory of a read-only socket with mode 755, despite a strict umask', async () => {
    const sockets = [{ path: home.path('run/read/s'), access: 'read' }]
    // As in the systemd unit.
    const umask = process.umask(0o077)
    home.spawn('hearsayd', [], { env: { HEARSAY_EXTRA_SOCKETS: JSON.stringify(sockets) } })
    process.umask(umask)
    await home.ok('ready', '--timeout', '60s')
    const modes = ['run', 'run/read', 'd'].map((name) => statSync(home.path(name)).mode & 0o777)
    assert.deepEqual(modes, [0o755, 0o755, 0o700])
  })

  it('refers to the deployment guide in "hearsay help kubernetes"', async () => {
    assert.match(await home.ok('help', 'kubernetes'), /docs\/operating\/deploy\.md/)
  })

  it(`is scraped by Prometheus${lack}`, async function () {
    if (lack !== '') this.skip()
    const [target, web] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
    home.spawn('hearsayd', [], { env: { HEARSAY_METRICS_LISTEN: target } })
    const config = {
      global: { scrape_interval: '1s' },
      rule_files: [path.join(PROJECT_ROOT, 'config/alerts.yaml')],
      scrape_configs: [{ job_name: 'hearsay', static_configs: [{ targets: [target] }] }],
    }
    writeFileSync(home.path('prometheus.yml'), JSON.stringify(config))
    const flags = ['--config.file=prometheus.yml', '--storage.tsdb.path=tsdb']
    const prometheus = spawn('prometheus', [...flags, `--web.listen-address=${web}`], {
      cwd: home.dir,
      stdio: 'ignore',
    })
    const exited = once(prometheus, 'exit')
    const query = async (expression: string): Promise<string | undefined> => {
      const url = `http://${web}/api/v1/query?query=${expression}`
      const answer = await fetch(url).catch(() => undefined)
      if (answer?.ok !== true) return undefined
      const { data } = (await answer.json()) as { data: { result: { value: [number, string] }[] } }
      return data.result[0]?.value[1]
    }
    try {
      await home.ok('ready', '--timeout', '60s')
      await home.ok('put', 'k', 'v')
      await until('Prometheus has the key count', async () => (await query('hearsay_keys')) === '1')
      assert.equal(await query('up'), '1')
    } finally {
      prometheus.kill('SIGKILL')
      await exited
    }
  })
})
