/** An unattended upgrade of the previous release's .deb, with edited settings and a running service. */
import assert from 'node:assert/strict'
import { VERSION } from '../../../../src/version.ts'
import { addressOf, CURL, exchange, property, REDIS, withoutHub, writing } from './site.ts'
import type { Site } from './site.ts'

const SETTINGS = '/etc/hearsay/hearsay.yaml'

export async function upgrade(site: Site): Promise<void> {
  const { vm, hub, networkKey } = site
  const identity = async (): Promise<{ peerId: string; version: string; dataDir: string }> =>
    JSON.parse(await vm.run(`${CURL} http://localhost/v1/status`))
  await vm.run('dpkg -i /mnt/old.deb')
  // The header of the settings. The unit overrides `data`, and must go on doing so.
  await vm.run(`${writing('/etc/hearsay/fleet.key', networkKey)}
    chown hearsay /etc/hearsay/fleet.key && chmod 0600 /etc/hearsay/fleet.key
    sed -i -E 's/^#(networkKey|listen)/\\1/; s|^#bootstrap.*|bootstrap: [${addressOf(hub)}]|' ${SETTINGS}
    echo 'data: /srv/elsewhere' >> ${SETTINGS}
    systemctl enable --now hearsayd`)
  await exchange(site, 'old')
  const [before, settings] = [await identity(), await vm.run(`cat ${SETTINGS}`)]
  assert.notEqual(before.version, VERSION)
  await withoutHub(site, async () => {
    await vm.run('dpkg -i /mnt/new.deb')
    const { peerId, version, dataDir } = await identity()
    assert.deepEqual([peerId, version, dataDir], [before.peerId, VERSION, '/var/lib/hearsay'])
    assert.equal(await vm.run(`${REDIS} GET old/up`), 'old')
  })
  assert.equal(await vm.run(`cat ${SETTINGS}`), settings)
  assert.equal(await property(vm, 'UnitFileState'), 'enabled')
  await exchange(site, 'new')
  const { output } = await vm.attempt('hearsay doctor')
  assert.match(output, /"data" in \S+ has no effect/)
}
