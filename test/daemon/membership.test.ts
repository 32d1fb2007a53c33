/** Who may join the fleet, changed while the daemon runs, and what its log says about it. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { formatNetworkKey, newNetworkKey, readKeyFile } from '../../src/config/key-file.ts'
import { rotateKeyFile } from '../../src/config/key-rotation.ts'
import type { Daemon, DaemonConfig } from '../../src/index.ts'
import { CollectedLog } from '../support/collected-log.ts'
import { until } from '../support/control.ts'
import { EmbeddedDaemons } from '../support/embedded.ts'

describe('a running daemon', () => {
  const daemons = new EmbeddedDaemons()
  let file: string
  let log: CollectedLog

  beforeEach(() => {
    file = daemons.path('fleet.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    log = new CollectedLog()
  })
  afterEach(() => daemons.end())

  const start = (name: string, settings: Partial<DaemonConfig> = {}): Promise<Daemon> =>
    daemons.start(name, { networkKey: file, ...settings }, { log: log.logger })

  it('reads its network key again, and has no secret in its log', async () => {
    const { membership } = await start('a')
    const [old] = membership.networkKey().labels
    const secrets = [...readKeyFile(file).secrets]
    await rotateKeyFile(file)
    const { labels, hungUp } = membership.reloadNetworkKey()
    assert.equal(labels.length, 2)
    assert.equal(labels[0], old)
    const line = log.take('info', /network key reloaded/)
    assert.deepEqual([line['labels'], line['hungUp']], [labels, hungUp])
    const { clusterId: _public, fingerprintKey, secrets: later } = readKeyFile(file)
    for (const secret of [...secrets, ...later, fingerprintKey]) {
      const bytes = Buffer.from(secret)
      const forms = [bytes.toString('hex'), bytes.toString('base64'), [...bytes].join()]
      const numbered = JSON.stringify(new Uint8Array(bytes))
      for (const form of [...forms, numbered]) {
        assert.ok(!log.text().includes(form), 'a secret of the network key is in the log')
      }
    }
  })

  it('keeps its secrets if the file is of another fleet, or if it has none', async () => {
    const { membership } = await start('a')
    const { labels } = membership.networkKey()
    const own = readKeyFile(file)
    const { clusterId, fingerprintKey } = newNetworkKey()
    for (const other of [{ clusterId }, { fingerprintKey }]) {
      writeFileSync(file, formatNetworkKey({ ...newNetworkKey(), ...own, ...other }))
      const refusal = { code: 'BAD_KEY_FILE', message: /the key of another fleet/ }
      assert.throws(() => membership.reloadNetworkKey(), refusal)
      assert.deepEqual(membership.networkKey().labels, labels)
    }
    const local = await daemons.start('b')
    const refusal = { code: 'BAD_KEY_FILE', message: /without a network key/ }
    assert.throws(() => local.membership.reloadNetworkKey(), refusal)
  })

  it('has each change of the allow list in its log, with the peers that were disconnected', async () => {
    const a = await start('a')
    const b = await start('b', { bootstrap: (await a.status()).addresses })
    await until('the two are connected', () => a.peers().length === 1 && b.peers().length === 1)
    assert.deepEqual((await a.membership.changeAllowList({ addLinked: true })).hungUp, [])
    const begun = log.take('info', /allow list changed/)
    assert.deepEqual([begun['inForce'], begun['peers'], begun['hungUp']], [true, 1, []])
    await a.membership.changeAllowList({ remove: [b.peerId] })
    const removed = log.take('info', /allow list changed/)
    assert.deepEqual([removed['peers'], removed['hungUp']], [0, [b.peerId]])
  })
})
