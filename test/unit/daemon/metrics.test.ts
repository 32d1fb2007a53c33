/** Compares the metrics with the list that explains them, and with the conventions of Prometheus. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { parse } from 'yaml'
import { dropProcessMetrics } from '../../../src/cli/commands/metrics.ts'
import { DOCUMENTED_SOURCES } from '../../../src/daemon/metrics/counter-list.ts'
import { METRICS } from '../../../src/daemon/metrics/groups.ts'
import { FORWARD_METRICS } from '../../../src/forward/metrics-file.ts'
import { Metrics } from '../../../src/daemon/metrics/metrics.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import type { Member } from '../../../src/api/membership.ts'
import { peer, status } from '../../harness/status-fixture.ts'
import { PROJECT_ROOT, skipBecause } from '../../harness/daemons.ts'

/** The names of our metrics in the output, with their types. */
function families(text: string): Map<string, string> {
  return new Map(
    [...text.matchAll(/^# TYPE (hearsay_\S+) (\S+)$/gm)].map(([, name, type]) => [name!, type!]),
  )
}

/** The names that the sources of the core and of the daemon count under. */
function countedNames(): string[] {
  const dir = path.join(PROJECT_ROOT, 'src')
  const files = readdirSync(dir, { recursive: true, encoding: 'utf8' })
  const text = files
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(path.join(dir, file), 'utf8'))
    .join('\n')
  return [...text.matchAll(/count\(\s*'([A-Za-z.]+)'/g)].map(([, name]) => name!)
}

describe('the Prometheus exporter', () => {
  it('exports exactly the documented metrics, and the version', async () => {
    const text = await new Metrics().render(status)
    assert.deepEqual(
      [...families(text).keys()].sort(),
      ['hearsay_build_info', ...METRICS.map(({ name }) => name)].sort(),
    )
    assert.match(text, /^hearsay_build_info\{version="1\.2\.3"\} 1$/m)
  })

  it('labels who holds up garbage so that "hearsay remove" takes the label', async () => {
    const waitsFor = [
      { peer: 'twin', name: peer.name! },
      { peer: 'odd', name: 'my laptop' },
      { peer: 'plain', name: 'laptop' },
    ]
    const garbage = { items: 1, bytes: status.memory.mapBytesMax, waitsFor }
    const text = await new Metrics().render({ ...status, garbage })
    const labels = text.match(/(?<=^hearsay_garbage_held_by\{member=")[^"]+/gm)
    assert.deepEqual(labels, ['twin', 'odd', 'laptop'])
  })

  it('documents every counter of the transport and of the core', () => {
    const transport = Object.keys(createTransportCounters()).filter(
      (name) => !DOCUMENTED_SOURCES.has(`transport.${name}`),
    )
    assert.deepEqual(transport, [], 'without an entry in src/daemon/metrics/counter-list.ts')
    const counted = countedNames()
    assert.ok(counted.includes('commits'), 'the search finds what is counted')
    const core = counted.filter((name) => !DOCUMENTED_SOURCES.has(`counters.${name}`))
    assert.deepEqual(core, [], 'without an entry in src/daemon/metrics/counter-list.ts')
  })

  it('follows the conventions: a sentence of help, base units, _total only for counters', () => {
    for (const { name, type, help } of METRICS) {
      assert.match(help, /^[A-Z0-9].*\.$/, name)
      assert.match(name, /^hearsay_[a-z0-9]+(_[a-z0-9]+)*$/)
      assert.doesNotMatch(name, /_(ms|milliseconds|minutes|kib|mib|percent|count)(_|$)/)
      assert.equal(name.endsWith('_total'), type === 'counter', name)
    }
    assert.equal(new Set(METRICS.map(({ name }) => name)).size, METRICS.length)
  })

  it('exports the gauges and counters of the daemon, and the replication lag per peer', async () => {
    const metrics = new Metrics()
    const behind = { ...peer, dotsBehind: 7, behindMs: 1_500, stuckMs: 500 }
    const text = await metrics.render({
      ...status,
      peers: [behind],
      counters: { 'sessions.failed': 3, writes: 41 },
      transport: { ...createTransportCounters(), bytesSent: 1234 },
    })
    assert.match(text, /^hearsay_keys 2503$/m)
    assert.match(text, /^hearsay_behind_seconds 1\.5$/m)
    assert.match(text, new RegExp(`^hearsay_peer_dots_behind\\{peer="${peer.peer}"\\} 7$`, 'm'))
    assert.match(text, /^hearsay_repair_sessions_total\{outcome="failed"\} 3$/m)
    assert.match(text, /^hearsay_writes_total 41$/m)
    assert.match(text, /^hearsay_link_sent_bytes_total 1234$/m)
    assert.equal(families(text).get('hearsay_writes_total'), 'counter')
    assert.equal(families(text).get('hearsay_keys'), 'gauge')
  })

  it('exports every duration in seconds', async () => {
    const times = { behindMs: 5000, stuckMs: 5000, differsMs: 5000, unansweredMs: 5000 }
    const text = await new Metrics().render({
      ...status,
      quietMs: 5000,
      store: { ...status.store, commitMs: 5000 },
      peers: [{ ...peer, ...times, clockOffsetMs: 5000 }],
      members: { known: 3, missing: 0, named: [] },
    })
    const durations = [...text.matchAll(/^hearsay_(?!.*timestamp)\S*_seconds(?:\{.*\})? (.+)$/gm)]
    assert.equal(durations.length, 8)
    for (const [line, value] of durations) assert.equal(value, '5', line)
  })

  it('names missing daemons, and for how long they are missing', async () => {
    const member = { peer: peer.peer, name: 'edge-9', state: 'away', addresses: [] } as const
    const lastSeen = Date.now() - 60_000
    const members = { known: 3, missing: 1, named: [{ ...member, addresses: [], lastSeen }] }
    const text = await new Metrics().render({ ...status, members })
    assert.match(text, /^hearsay_members 3$/m)
    assert.match(text, /^hearsay_members_missing 1$/m)
    assert.match(
      text,
      new RegExp(
        `^hearsay_member_missing_seconds\\{peer="${peer.peer}",name="edge-9"\\} 6\\d(\\.\\d+)?$`,
        'm',
      ),
    )
  })

  it('omits disconnected peers from the next scrape, and does not double-count counters', async () => {
    const metrics = new Metrics()
    await metrics.render({ ...status, counters: { writes: 2 } })
    const text = await metrics.render({ ...status, peers: [], counters: { writes: 3 } })
    assert.doesNotMatch(text, /peer=/)
    assert.match(text, /^hearsay_writes_total 3$/m)
  })

  it('keeps unchanged series between scrapes, but drops the series for a member that is no longer missing', async () => {
    const metrics = new Metrics()
    const counted = { ...status, counters: { 'sessions.failed': 3, unlisted: 5, watchers: 2 } }
    const away: Member = { peer: 'b', state: 'away', addresses: [], lastSeen: 0 }
    await metrics.render({ ...counted, members: { known: 2, missing: 1, named: [away] } })
    const text = await metrics.render(counted)
    assert.deepEqual(text.match(/^hearsay_(watchers|unlisted|member_missing|.*"failed").*/gm), [
      'hearsay_watchers 2',
      'hearsay_repair_sessions_total{outcome="failed"} 3',
      'hearsay_unlisted_total 5',
    ])
  })

  it('keeps the statuses of concurrent scrapes apart', async () => {
    const metrics = new Metrics()
    const texts = await Promise.all([1, 2].map((keys) => metrics.render({ ...status, keys })))
    assert.deepEqual(
      texts.map((text) => /^hearsay_keys (.*)$/m.exec(text)?.[1]),
      ['1', '2'],
    )
  })

  it('exports timestamps in Unix seconds, and the boolean "memory nearly full" as 1', async () => {
    const check = { at: 9_000, durationMs: 1, records: 1, bytes: 1, damage: [], rewritten: false }
    const text = await new Metrics().render({
      ...status,
      startedAt: 5_000,
      store: { ...status.store, check },
      memory: { ...status.memory, nearlyFull: true },
    })
    assert.deepEqual(text.match(/^hearsay_.*(timestamp|nearly_full).*/gm), [
      'hearsay_store_checked_timestamp_seconds 9',
      'hearsay_memory_nearly_full 1',
      'hearsay_started_timestamp_seconds 5',
    ])
  })

  it('exports an undocumented counter under a name derived from its internal name', async () => {
    const text = await new Metrics().render({ ...status, counters: { 'new.thingsDone': 5 } })
    assert.match(text, /^hearsay_new_things_done_total 5$/m)
  })

  it('drops the process metrics, and nothing else, when writing a textfile for node_exporter', async () => {
    const served = await new Metrics().render(status)
    assert.match(served, /^process_cpu_seconds_total /m)
    const text = dropProcessMetrics(served)
    assert.doesNotMatch(text, /process_/)
    const others = (exposition: string) =>
      exposition.split('\n').filter((line) => line !== '' && !line.includes('process_'))
    assert.deepEqual(others(text), others(served))
  })

  it('passes the linter of Prometheus', async function () {
    if (spawnSync('promtool', ['--version']).status !== 0) skipBecause(this, 'needs promtool')
    const input = await new Metrics().render(status)
    const ran = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
    const ours = `${ran.stdout}${ran.stderr}`
      .split('\n')
      .filter((line) => line.includes('hearsay_'))
    assert.deepEqual(ours, [])
  })
})

interface Alert {
  alert: string
  expr: string
  labels: { severity: string }
  annotations: { summary: string }
}

describe('config/alerts.yaml', () => {
  const file = path.join(PROJECT_ROOT, 'config/alerts.yaml')
  const { groups } = parse(readFileSync(file, 'utf8')) as { groups: { rules: Alert[] }[] }
  const alerts = groups.flatMap(({ rules }) => rules)

  it('uses only existing metrics', async () => {
    const text = await new Metrics().render(status)
    const known = new Set([...text.matchAll(/^# TYPE (\S+) /gm)].map(([, name]) => name!))
    // From node_exporter.
    known.add('node_textfile_mtime_seconds')
    for (const { name } of FORWARD_METRICS) known.add(name)
    assert.ok(alerts.length > 10)
    for (const { alert, expr } of alerts) {
      const named = [...expr.matchAll(/\b(?:hearsay|nodejs|process|node_textfile)_[a-z_]+/g)].map(
        ([name]) => name,
      )
      assert.ok(named.length > 0, alert)
      for (const name of named) assert.ok(known.has(name), `${alert} speaks of ${name}`)
    }
  })

  it('gives every alert a severity and a summary', () => {
    for (const { alert, labels, annotations } of alerts) {
      assert.match(alert, /^Hearsay[A-Za-z]+$/)
      assert.match(labels.severity, /^(page|ticket)$/, alert)
      assert.ok(annotations.summary.length > 10, alert)
    }
    assert.equal(new Set(alerts.map(({ alert }) => alert)).size, alerts.length)
  })

  it('is accepted by Prometheus', function () {
    if (spawnSync('promtool', ['--version']).status !== 0) skipBecause(this, 'needs promtool')
    const ran = spawnSync('promtool', ['check', 'rules', file], { encoding: 'utf8' })
    assert.equal(ran.status, 0, ran.stdout + ran.stderr)
  })

  it('alerts in the cases of alerts.rules-test.yaml, and in no others', function () {
    if (spawnSync('promtool', ['--version']).status !== 0) skipBecause(this, 'needs promtool')
    const rules = path.join(PROJECT_ROOT, 'test/unit/daemon/alerts.rules-test.yaml')
    const ran = spawnSync('promtool', ['test', 'rules', rules], { encoding: 'utf8' })
    assert.equal(ran.status, 0, ran.stdout + ran.stderr)
  })
})
