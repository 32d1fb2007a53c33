/** W19: the figures of W6 for a large map, beside Redis, which reads its append-only file. */
import type { Workload } from '../bench-run.ts'
import { hearsay } from '../systems/hearsay.ts'
import { measureSize } from './w6-size.ts'

export const w19: Workload = {
  id: 'W19',
  title: 'cold start with a large map',
  run: (bench) =>
    measureSize(bench, [hearsay, ...bench.rivalsAmong('redis')], bench.size(30_000, 1_000_000)),
}
