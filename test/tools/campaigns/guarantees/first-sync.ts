/** The fault that needs an empty disk, so a seed has it once, while the fleet forms. */
import assert from 'node:assert/strict'
import { bytes } from '../../../harness/daemons.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { eventually } from '../timeouts.ts'
import type { Client } from './client.ts'
import type { Fault } from './faults.ts'

const KEY = 'overwritten'
/** Half a minute of traffic, of which the fault waits only for the first chunk. */
const BACKLOG = { prefix: 'backlog/', keys: 200, valueBytes: 10_000, kbit: 512 }
const BACKLOG_KEYS = Array.from({ length: BACKLOG.keys }, (_, i) => bytes(BACKLOG.prefix + i))

/**
 * `c` joins, and pulls from `a` past the dot of an old value, but not as far as the value that
 * replaced it. It ends its first sync at `b`, which has only the old value.
 */
export function brokenFirstSync(map: string): Fault {
  return {
    name: `the first sync of ${map} on c breaks off, and ends at a member with an old value`,
    async run(stage) {
      const { cluster, history, workload } = stage
      const client = (daemon: string): Client => workload.client(daemon, map)
      const { http: writer } = client('a')
      await eventually(`b to confirm ${KEY}`, () =>
        writer.put(bytes(KEY), bytes('old'), { wait: 1 }),
      )
      history.add('undeleted', { map, key: KEY })
      await cluster.crash('b', async () => {
        const random = new Seeded(0, BACKLOG.prefix)
        for (const key of BACKLOG_KEYS) await writer.put(key, random.bytes(BACKLOG.valueBytes))
        await writer.put(bytes(KEY), bytes('new'))
        cluster.throttle('c', BACKLOG.kbit)
        await cluster.join('c')
        workload.start('c')
        await eventually('c to show a part of the backlog', async () => {
          return (await countBacklog(client('c'))) > 0
        })
        // After a kill, the kernel would still deliver what is in the socket's buffer.
        cluster.partition(['a'])
      })
      const { value } = await eventually(`c to end its first sync of ${map} at b`, async () => {
        const lookup = await client('c').lookUp(KEY)
        return lookup.completeness.state === 'complete' && lookup
      })
      await client('b').lookUp(KEY)
      assert.ok(
        value !== 'new' && (await countBacklog(client('c'))) < BACKLOG.keys,
        'the first sync of c did not break off before the new value',
      )
      // The backlog would hold up each later sync over a slow link.
      await writer.batch(BACKLOG_KEYS.map((key) => ({ op: 'delete', key })))
    },
  }
}

async function countBacklog({ http }: Client): Promise<number> {
  return (await http.count({ prefix: bytes(BACKLOG.prefix) })).count
}
