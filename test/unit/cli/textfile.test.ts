/** Metrics for the textfile collector of node_exporter. */
import assert from 'node:assert/strict'
import { dropProcessMetrics } from '../../../src/cli/commands/metrics.ts'

describe('metrics for the textfile collector', () => {
  it('omit the process metrics that node_exporter exports itself', () => {
    const metrics = (...names: string[]): string =>
      names.map((name) => `# HELP ${name} Text.\n# TYPE ${name} gauge\n${name} 1\n`).join('\n')
    assert.equal(
      dropProcessMetrics(metrics('hearsay_keys', 'process_open_fds', 'hearsay_process_x')),
      metrics('hearsay_keys', 'hearsay_process_x'),
    )
  })
})
