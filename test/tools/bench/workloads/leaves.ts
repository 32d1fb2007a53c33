/**
 * One member with leaves that each write a reading with a fixed TTL to an own map, every 10 seconds.
 *
 * The member is a process. The writing leaves are whole embedded daemons with real links, in a few processes (`leaf-crowd.ts`).
 * One more leaf is a process that writes nothing: it shows what the others cost a leaf. Its bytes are the payload of its TCP
 * connection, in both directions. In the end the member must have every reading, also those that were written while it restarted.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { setTimeout as rest } from 'node:timers/promises'
import { until } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import type { Bench, Notes, Workload } from '../bench-run.ts'
import { Crowd, readingOf } from '../leaf-crowd.ts'
import { cpuSeconds, peakMiB, residentMiB } from '../machine.ts'
import { metered } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'

const DAY_S = 86_400
const WAIT = { waitMs: 10 * 60_000 }

function tcpBytes(pid: number): number {
  const sockets = execFileSync('ss', ['-tinpHO'], { encoding: 'utf8', maxBuffer: 2 ** 26 })
  const own = sockets.split('\n').find((line) => line.includes(`pid=${pid},`)) ?? ''
  const counts = [...own.matchAll(/bytes_(?:sent|received):(\d+)/g)]
  assert.equal(counts.length, 2, 'the idle leaf has a connection')
  return counts.reduce((sum, [, count]) => sum + Number(count), 0)
}

async function checkReadings(member: TestDaemon, written: Record<string, number>): Promise<void> {
  for (const [name, count] of Object.entries(written)) {
    const expected = Array.from({ length: count }, (_, n) => readingOf(name, n).value).join()
    const hasAll = async (): Promise<boolean> => {
      const values: string[] = []
      for await (const { value } of await member.client.map(name).list({ values: true }))
        values.push(Buffer.from(value!).toString())
      return values.join() === expected
    }
    await until(`all readings of ${name}`, hasAll)
  }
}

async function measure(bench: Bench, count: number, note: Notes): Promise<void> {
  const cluster = await hearsay.open(1)
  const { fleet } = cluster
  const member = cluster.nodes[0]!.daemon
  const crowd = new Crowd(count)
  fleet.onClose(() => crowd.close())
  try {
    await member.client.initRoster()
    await member.stop()
    await crowd.enrol(member.data)
    await member.start()
    for (const name of crowd.names) await member.client.createMap({ name })
    const { ticket } = await member.client.invite({ name: 'idle', leaf: true, ownMap: true })
    const idle = await fleet.start({ settings: { ...cluster.settings([]), join: ticket } })
    bench.progress(`leaves  ${count} leaves start`)
    await crowd.start()
    bench.progress(`leaves  ${count} leaves connect`)
    await until('all leaves', () => crowd.isConfirmed(), WAIT)
    await rest(bench.size(1_000, 15_000))

    bench.progress(`leaves  ${count} leaves write`)
    const bytesBefore = tcpBytes(idle.pid)
    const { window } = await metered([member], () => rest(bench.size(10_000, 60_000)))
    const bytesPerDay = ((tcpBytes(idle.pid) - bytesBefore) / window.seconds) * DAY_S
    note('member: peak memory', 'MiB', window.peakMiB, '≤ 600')
    note('member: CPU', '% of a core', (100 * window.cpuSeconds) / window.seconds, '≤ 50')
    note('member: open files', '', readdirSync(`/proc/${member.pid}/fd`).length)
    note('idle leaf: memory', 'MiB', residentMiB(idle.pid))
    note('idle leaf: traffic', 'MB a day', bytesPerDay / 1e6)

    bench.progress(`leaves  the member of ${count} leaves restarts`)
    const stop = await metered([], () => member.stop())
    const start = await metered([], () => member.start())
    note('restart: stop', 's', stop.window.seconds)
    note('restart: until it answers', 's', start.window.seconds)
    note('restart: CPU until it answers', 's', cpuSeconds(member.pid))
    const since = Date.now() - 1000 * start.window.seconds
    const back = await metered([], () => until('all leaves', () => crowd.isConfirmed(since), WAIT))
    note('restart: until all leaves are back', 's', start.window.seconds + back.window.seconds)
    note('restart: CPU until all leaves are back', 's', cpuSeconds(member.pid))
    note('restart: peak memory', 'MiB', peakMiB(member.pid), '≤ 600')

    const written = await crowd.stopWriting()
    await checkReadings(member, written)
    const readings = Object.values(written).reduce((sum, one) => sum + one, 0)
    note('readings, all of which have arrived', '', readings)
  } finally {
    await cluster.close()
  }
}

export const leavesWorkload: Workload = {
  id: 'leaves',
  title: 'one member with leaves that write own maps',
  async run(bench) {
    // Side by side: the few are measured while the many start.
    const turns = bench
      .size([20], [10, 1_000])
      .map((count) =>
        bench.once(`${count} leaves`, hearsay, ({ note }) => measure(bench, count, note)),
      )
    await Promise.all(turns)
  },
}
