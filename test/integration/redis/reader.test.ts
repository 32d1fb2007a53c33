/** Redis clients of a leaf that only reads. */
import assert from 'node:assert/strict'
import { utf8 } from '../../harness/control.ts'
import { hasSynced, MapFleet, sees } from '../../harness/map-fleet.ts'
import { commandsOf } from '../../harness/redis-memory.ts'
import { shown, WireClient } from '../../harness/redis.ts'

describe('a read-only leaf', () => {
  const fleet = new MapFleet()
  afterEach(() => fleet.end())

  it('runs transactions and scripts that only read, and rejects those that write', async () => {
    const hub = await fleet.found()
    await hub.put(utf8('price'), utf8('12'))
    await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
    const shop = await fleet.join({ name: 'shop', leaf: true })
    await sees(shop, 'default', 'price', '12')
    await hasSynced(shop, 'default')
    const client = new WireClient(fleet.path('shop', 'hearsay-redis.sock'))
    const last = async (line: string) => shown((await client.all(commandsOf(line))).at(-1)!)

    assert.equal(await last('MULTI; GET price; EXISTS none; EXEC'), '*["12" :0]')
    assert.equal(await last("EVAL_RO return(redis.call('GET',KEYS[1])) 1 price"), '"12"')
    for (const line of [
      'MULTI; GET price; SET price 1; EXEC',
      'MULTI; DEL none; EXEC',
      "EVAL redis.pcall('SET',KEYS[1],'1') 1 price",
      'DEL none',
    ]) {
      assert.match(await last(line), /^-READONLY/, line)
    }
    const deletes = ['none', 'absent'].map((key) => ({ op: 'delete' as const, key: utf8(key) }))
    await assert.rejects(shop.write(deletes), { code: 'READ_ONLY' })
    assert.equal(await last('GET price'), '"12"')
    assert.equal((await shop.status()).actor, undefined)
  })
})
