/** The template `hearsay-forward@.service` as docs/guides/forward.md sets it up, with a PostgreSQL on the host. */
import assert from 'node:assert/strict'
import { bytes, until } from '../../../harness/daemons.ts'
import { Postgres } from '../../../harness/postgres.ts'
import { HOST_ADDRESS } from './machine.ts'
import { fromManual } from './site.ts'
import type { Site } from './site.ts'

const UNIT = 'hearsay-forward@plant'

export async function forward({ vm, hub }: Site): Promise<void> {
  const postgres = await Postgres.create()
  try {
    await postgres.query("create role hearsay login password 'secret'")
    await postgres.query('create database plant owner hearsay')
    await until('the guest to offer maps', () => hub.client.createMap({ name: 'pump-1' }))
    const pump = hub.client.map('pump-1')
    await pump.put(bytes('out/1'), bytes('21.5'))

    const setup = fromManual(`enable --now ${UNIT}`, 'docs/guides/forward.md')
    await vm.run(setup.replace('@db/', `@${HOST_ADDRESS}:${postgres.port}/`))
    await until('the delete to reach the hub', async () => (await pump.count()).count === 0)
    assert.deepEqual(await postgres.query('select map, key, value from hearsay', 'plant'), [
      { map: 'pump-1', key: 'out/1', value: '21.5' },
    ])
    const metrics = '/var/lib/hearsay-forward/hearsay-plant.prom'
    await vm.until('the metric', `runuser -u nobody -- grep 'delivered_total.* 1$' ${metrics}`)
    assert.doesNotMatch(await vm.run(`journalctl --unit ${UNIT} --output cat`), /secret/)
    await vm.run(`systemctl disable --now ${UNIT}`)
  } finally {
    await postgres.close()
  }
}
