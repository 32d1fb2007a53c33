/**
 * What counters, hashes and sets cost beside plain puts. Each kind has a daemon of its own, which takes as many writes as the
 * others, on one connection with 64 in flight. The bytes on the disk show what one more write of it needs.
 */
import type { Operation } from '../../../../src/api/daemon.ts'
import { bytes } from '../../../harness/daemons.ts'
import type { Workload } from '../bench-run.ts'
import { diskBytes } from '../machine.ts'
import { metered } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { HearsayNode } from '../systems/hearsay.ts'

const IN_FLIGHT = 64
/** Counters, and fields of a hash that count. */
const COUNTED = 1_000
const VALUE = bytes('1')

/** The n-th write of each kind. */
const KINDS: Record<string, (n: number) => Operation> = {
  put: (n) => ({ op: 'put', key: bytes(`key ${n}`), value: VALUE }),
  'put again': (n) => ({ op: 'put', key: bytes(`key ${n % COUNTED}`), value: VALUE }),
  incr: (n) => ({ op: 'incr', key: bytes(`key ${n % COUNTED}`) }),
  'incr of one key': () => ({ op: 'incr', key: bytes('key') }),
  hset: (n) => ({ op: 'hset', key: bytes('hash'), field: bytes(`field ${n}`), value: VALUE }),
  hincr: (n) => ({ op: 'hincr', key: bytes('hash'), field: bytes(`field ${n % COUNTED}`) }),
  sadd: (n) => ({ op: 'sadd', key: bytes('set'), member: bytes(`member ${n}`) }),
}

async function writeAll(
  { daemon }: HearsayNode,
  writeOf: (n: number) => Operation,
  from: number,
  count: number,
): Promise<void> {
  let answered = 0
  let wake: () => void = () => undefined
  async function* writes(): AsyncGenerator<Operation> {
    for (let n = 0; n < count; n++) {
      if (n - answered >= IN_FLIGHT) await new Promise<void>((resolve) => (wake = resolve))
      yield writeOf(from + n)
    }
  }
  for await (const answer of daemon.client.write(writes())) {
    if ('error' in answer) throw answer.error
    answered++
    wake()
  }
}

export const dataTypesWorkload: Workload = {
  id: 'data-types',
  title: 'counters, hashes and sets beside plain puts, on one node',
  async run(bench) {
    const count = bench.size(5_000, 50_000)
    await bench.alternate(`${count} writes of each kind`, [hearsay], async ({ note }) => {
      for (const [kind, writeOf] of Object.entries(KINDS)) {
        const cluster = await hearsay.open(1)
        try {
          const node = cluster.nodes[0]!
          await writeAll(node, writeOf, 0, COUNTED)
          const before = diskBytes(node.data)
          const { window } = await metered([node], () => writeAll(node, writeOf, COUNTED, count))
          note(kind, 'writes/s', count / window.seconds)
          note(`${kind}, CPU per 10,000`, 's', (window.cpuSeconds / count) * 10_000)
          note(
            `${kind}, written to the disk`,
            'bytes each',
            (diskBytes(node.data) - before) / count,
          )
          bench.progress(`data-types  ${kind}`)
        } finally {
          await cluster.close()
        }
      }
    })
  },
}
