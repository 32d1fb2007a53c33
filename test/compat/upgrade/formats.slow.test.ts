/** The switch of real daemons to format 2, and what operators see of it. `npm run campaign -- upgrade` does the same with the releases. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { bytes, converged, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'

const fileOf = ({ data }: TestDaemon): string => readFileSync(path.join(data, 'format'), 'utf8')

async function switched(...daemons: TestDaemon[]): Promise<void> {
  for (const one of daemons) {
    await until(
      `${one.name} to switch`,
      async () => (await one.client.status()).format?.active === 2,
    )
    await until(`${one.name} to store its format`, () => fileOf(one) === 'hearsay-data 2\n')
  }
}

describe('storage format upgrades:', () => {
  const fleet = useFleet()

  it('a delete of an expired key that is not yet purged is a no-op', async () => {
    const a = await fleet().start({ settings: { expiry: { purgeInterval: '1h' } } })
    const [key, member] = [bytes('set'), bytes('m')]
    const expiresAt = Date.now() + 1_000
    const added = ['m', 'n'].map((one) => ({ op: 'sadd' as const, key, member: bytes(one) }))
    await a.client.batch([...added, { op: 'expire', key, expiresAt }])
    await until('it to expire', async () => !(await a.client.get(key)).found)
    const [removed] = await a.client.batch([{ op: 'srem', key, member }])
    const deleted = await a.client.delete(key)
    assert.deepEqual([removed?.dot, deleted.dot, deleted.superseded], [undefined, undefined, 0])
  })

  it('a TTL in data format 2 survives backup and restore', async () => {
    const settings = { expiry: { purgeInterval: '200ms' } }
    const [a, b] = (await fleet().startMany(2, settings)) as [TestDaemon, TestDaemon]
    await switched(a, b)
    await hearsay(a, 'sadd', 'online', 'anna')
    await hearsay(a, 'expire', 'online', '1h')
    const exported = async (one: TestDaemon): Promise<number | undefined> =>
      (await one.client.getAll(bytes('online'))).entry?.siblings[0]?.expiresAt
    const expiresAt = await exported(a)
    assert.ok(expiresAt !== undefined)
    const backup = path.join(fleet().dir, 'backup')
    assert.equal((await hearsay(a, 'backup', backup)).code, 0)
    const restored = await fleet().create({ name: 'restored' })
    assert.equal((await hearsay(a, 'restore', backup, '--data', restored.data)).code, 0)
    assert.equal(fileOf(restored), 'hearsay-data 2\n')
    assert.equal(await exported(await restored.start()), expiresAt)
    await a.client.delete(bytes('online'))
    assert.equal((await hearsay(a, 'restore', backup, '--revive')).code, 0)
    assert.equal(await exported(a), expiresAt)

    await converged([a, b])
    await b.kill()
    // A deadline that has passed by the commit is a delete, which waits for nobody.
    await hearsay(a, 'expire', 'online', '5s')
    const status = async (): Promise<string> => (await hearsay(a, 'status')).out
    await until(
      'a to name b',
      async () => /to be freed later: .* wait for b\n/.test(await status()),
      {
        onFailure: status,
      },
    )
    assert.match(await a.client.metrics(), /^hearsay_garbage_absent_members 1$/m)
    assert.equal((await hearsay(a, 'remove', 'b')).code, 0)
    await until('a to free it', async () => (await a.client.status()).digest.items === 0)
  })
})
