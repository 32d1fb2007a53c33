/** Templates, the loop that reacts to changes, and wrong command lines, beside a daemon in this process. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import FakeTimers from '@sinonjs/fake-timers'

import { runChildAndExitIfSignalled } from '../../../../src/terminal/child.ts'
import { SyncedMapReader } from '../../../../src/cli/act/synced-map-reader.ts'
import { runOnChanges } from '../../../../src/cli/act/react.ts'
import { loadTemplate } from '../../../../src/cli/act/template.ts'
import { TrackedMapView } from '../../../../src/cli/act/tracked-map-view.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { bytes } from '../../../harness/daemons.ts'
import { EmbeddedCluster } from '../../../harness/embedded.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { typingAt } from '../../../harness/typing.ts'

describe('CLI templates and on-change commands:', () => {
  const daemons = new EmbeddedCluster()
  const replace = useReplacements()
  let client: ControlClient
  const socket = (): string => daemons.path('a', 'hearsay.sock')
  const put = (key: string, value: string) => client.put(bytes(key), bytes(value))

  before(async () => {
    await daemons.start('a')
    client = new ControlClient({ socketPath: socket() })
    await client.batch([
      { op: 'put', key: bytes('s/b'), value: bytes('{{ 1 | plus: 1 }} <&>') },
      { op: 'put', key: bytes('s/a'), value: bytes('{"port":80}') },
      { op: 'put', key: bytes('binary'), value: Uint8Array.of(255) },
      { op: 'hset', key: bytes('hash'), field: bytes('city'), value: bytes('Bern') },
      { op: 'sadd', key: bytes('set'), member: bytes('ben') },
      { op: 'sadd', key: bytes('set'), member: bytes('anna') },
      { op: 'incr', key: bytes('counter'), by: 7n },
      { op: 'incr', key: bytes('n/nine'), by: 9n },
      { op: 'incr', key: bytes('n/ten'), by: 10n },
      { op: 'incr', key: bytes('n/ten2'), by: 10n },
      { op: 'incr', key: bytes('huge'), by: 2n ** 62n + 1n },
      { op: 'incr', key: bytes('zero'), by: 1n },
      { op: 'incr', key: bytes('zero'), by: -1n },
      { op: 'put', key: bytes('one'), value: bytes('1') },
      { op: 'put', key: bytes('off'), value: bytes('off') },
      { op: 'put', key: bytes('false'), value: bytes('false') },
    ])
  })
  after(() => daemons.end())

  async function rendered(source: string): Promise<string | Error> {
    writeFileSync(daemons.path('t'), source)
    return (await loadTemplate(daemons.path('t')))(new TrackedMapView(client))
  }

  it('a template reads every type of key, and never evaluates values as template code', async () => {
    for (const [source, expected] of [
      ['{{ "s/" | list | map: "name" | join: "," }}', 'a,b'],
      ['{{ "bin" | list | map: "key" | join }}', 'binary'],
      ['{{ "s/b" | get }}', '{{ 1 | plus: 1 }} <&>'],
      ['{% assign a = "s/a" | get | parse_json %}{{ a.port }} {{ a.host | default: "h" }}', '80 h'],
      ['{{ "s/b" | get | parse_json: "none" }} {{ "absent" | get: 8080 }}', 'none 8080'],
      ['{% assign a = "absent" | get: nil %}{% if a %}yes{% else %}no{% endif %}', 'no'],
      ['{{ "hash" | get | json }} {{ "set" | get | json }}', '{"city":"Bern"} ["anna","ben"]'],
      ['{{ "counter" | get }}', '7'],
      ['{% assign s = "set" | get %}{% for m in s limit: 1 %}{{ m }}{% endfor %}{{ nil }}', 'anna'],
      [
        `{{ '[1234567890123456789, -9007199254740993, 1.2345678901234567, "a 12345678901234567", 5]' | parse_json | json }}`,
        '["1234567890123456789","-9007199254740993",1.2345678901234567,"a 12345678901234567",5]',
      ],
    ] as const) {
      assert.equal(await rendered(source), expected, source)
    }
  })

  const condition = (value: string, test = 'x'): string =>
    `{% assign x = ${value} %}{% if ${test} %}yes{% else %}no{% endif %}`

  it('a template can use stored values as numbers or booleans without losing their original text', async () => {
    const nine = '{% assign nine = "n/nine" | get %}'
    for (const [source, expected] of [
      [nine + condition('"n/ten" | get', 'x > nine and x == 10 and x == "10" and 11 > x'), 'yes'],
      ['{{ "n/" | list | sort: "value" | map: "value" | uniq | join: "," }}', '9,10'],
      ['{{ "n/" | list | where: "value", 10 | size }} {{ "n/" | list | sum: "value" }}', '2 29'],
      ['{{ "n/ten" | get | plus: 1 }} {{ "n/ten" | get | json }}', '11 10'],
      [
        nine +
          '{% for i in (8..nine) %}{{ i }}{% endfor %}{% case nine %}{% when "9" %}!{% endcase %}',
        '89!',
      ],
      [
        '{{ "huge" | get }} {{ "huge" | get | to_number | append: "" }}',
        '4611686018427387905 4611686018427387905',
      ],
      [condition('"huge" | get', 'x > "4611686018427387904"'), 'yes'],
      [condition('"false" | get: false'), 'no'],
      [condition('"off" | get: true'), 'no'],
      [condition('"off" | get | default: true'), 'no'],
      [condition('"off" | get: true', 'x == false and x == "off" and not x'), 'yes'],
      [condition('"s/a" | get: false'), 'yes'],
      [condition('"zero" | get: false'), 'no'],
      [condition('"zero" | get | default: true'), 'no'],
      [condition('"n/ten" | get | default: 5', 'x == "10" and x contains "1"'), 'yes'],
      [condition('"off" | get: true', '"on,off" contains x and x contains "f"'), 'yes'],
      [condition('"one" | get: false', 'x > "0"'), 'yes'],
      [condition('"false" | get | parse_json | default: true'), 'no'],
      ['{{ false | default: "none" }} {{ nil | default: true }}', 'none true'],
      ['{% assign x = "n/ten" | get %}{{ x.size }} {{ x | size }} {{ x | first }}', '2 2 1'],
      ['{% assign x = "off" | get: true %}{{ x.size }} {{ x | size }} {{ x | slice: 0 }}', '3 3 o'],
      ['{{ "443,80,-1.5" | split: "," | sort_numeric | join }}', '-1.5 80 443'],
      [
        `{{ '[{"a":{"b":"10"}},{"a":{"b":9}}]' | parse_json | sort_numeric: "a.b" | map: "a.b" | join }}`,
        '9 10',
      ],
      ['{{ "of" | list | where_exp: "item", "item.value | to_boolean" | size }}', '0'],
      [
        '{{ "off" | get: true }} {% echo "off" | get: true %} {{ "off" | get: true | upcase }}',
        'off off OFF',
      ],
      [
        '{{ "off" | get: true | json }} {{ " Yes" | to_boolean }} {{ "+1.50" | to_number | json }}',
        'false true 1.5',
      ],
      ['{{ "PATH" | env }} {{ "HEARSAY_UNSET" | env: "none" }}', `${process.env['PATH']} none`],
      ['{{ daemon.name }}', (await client.id()).name],
    ] as const) {
      assert.equal(await rendered(source), expected, source)
    }
  })

  it('a template with a likely type mistake still renders, with one warning', async () => {
    let said: string[] = []
    replace(process.stderr, 'write', (text: unknown) => said.push(String(text)) > 0)
    for (const [source, expected, warning] of [
      [condition('"false" | get'), 'yes', /"false" counts as true/],
      [condition('"off" | get', 'x and true'), 'yes', /"off" counts as true/],
      ['{% unless "0" %}no{% endunless %}', '', /"0" counts as true/],
      [condition('"10"', 'x < "9"'), 'yes', /compares two texts/],
      [condition('"zero" | get'), 'yes', /counter 0 counts as true/],
      [condition('""'), 'yes', /"" counts as true/],
      [condition('"disabled"'), 'yes', /"disabled" counts as true/],
      ['{{ "of" | list | where: "value" | size }}', '1', /where takes "false" and 0 for true/],
      ['{{ "80,443" | split: "," | sort | join }}', '443 80', /sort compares texts/],
      ['{{ "one" | get: false | json }}', '"1"', /writes 0 and 1 as texts/],
      ['{{ "huge" | get | modulo: 2 }}', '0', /rounds a number beyond/],
      ['{{ "ten" | plus: 1 }}', '1', /no number for 0/],
      ['{{ "bin" | list | map: "key" }}', 'binary', /fails once it has two elements/],
    ] as const) {
      said = []
      assert.equal(await rendered(source + source), expected + expected, source)
      assert.equal(said.length, 1, source)
      assert.match(said[0]!, warning)
    }
  })

  it('a command that hangs is reported', async () => {
    const clock = FakeTimers.install({ toFake: ['setTimeout', 'clearTimeout'] })
    let said = ''
    replace(process.stderr, 'write', (text: unknown) => (said += String(text)) !== '')
    const running = runChildAndExitIfSignalled(['true'], {})
    clock.tick(60_000)
    await running.finally(() => clock.uninstall())
    assert.match(said, /true has run for .*--command-timeout/)
  })

  it('a failing template reports the cause and the line', async () => {
    for (const [source, cause] of [
      ['\n{{ prot }}', /undefined variable: prot, line:2/],
      ['{{ "absent" | get }}', /absent is not in the map/],
      ['{{ "binary" | get }}', /the value of binary is not UTF-8/],
      ['{{ "s/b" | get | parse_json }}', /parse_json: /],
      ['{{ 1 | list }}', /list needs a text/],
      ['\n{{ "hash" | get }}', /an object has no text: .*"\| json".*line:2/],
      ['{% echo "s/" | list %}', /an object has no text/],
      ['{{ "set" | get }}', /a collection has no text/],
      ['{{ "set" | get | raw }}', /a collection has no text/],
      ['{{ "set" | get | upcase }}', /a collection has no text/],
      ['{% assign s = "set" | get %}{{ "a" | append: s }}', /a collection has no text/],
      [
        '{% assign h = "hash" | get %}{% for pair in h %}{{ pair }}{% endfor %}',
        /a collection has/,
      ],
      ['{{ "hash" | get | plus: 1 }}', /an object has no text/],
      ['{{ "s/" | list | join: "," }}', /an object has no text/],
      ['{{ "maybe" | to_boolean }}', /to_boolean: the value is none of/],
      ['{{ "" | to_number }}', /no decimal number/],
      ['{{ "1,5" | to_number }}', /no decimal number/],
      ['{{ "HEARSAY_UNSET" | env }}', /HEARSAY_UNSET is not set/],
    ] as const) {
      const error = await rendered(source)
      assert.ok(error instanceof Error, source)
      assert.match(error.message, cause)
    }
    await assert.rejects(rendered('{% for a in b %}'), {
      code: 'BAD_TEMPLATE',
      message: /not closed/,
    })
    await assert.rejects(rendered('{% include "t" %}'), /tag "include" not found/)
    await assert.rejects(rendered('{{ "a" | lsit }}'), /undefined filter: lsit/)
    await assert.rejects(
      rendered('{% for a in "s/" | list %}{{ a }}{% endfor %}'),
      /"for" takes no filter: .*assign items = "s\/" \| list/,
    )
  })

  it('a template reads a key from an earlier listing without a new request', async () => {
    const view = new TrackedMapView(client)
    await view.list(bytes('s/'))
    replace(client, 'getAll', () => Promise.reject(new Error('asked the daemon')))
    assert.equal(Buffer.from((await view.get(bytes('s/a')))!.value).toString(), '{"port":80}')
    assert.equal(await view.get(bytes('s/absent')), undefined)
    await assert.rejects(view.get(bytes('s')), /asked the daemon/)
  })

  it('a value change invalidates a rendered template, but a TTL renewal does not', async () => {
    const view = new TrackedMapView(client)
    await put('v/a', '1')
    await view.list(bytes('v/'))
    const isOutdated = async (key: string, value: string): Promise<boolean> => {
      await client.put(bytes(key), bytes(value), { ttlMs: 600_000 })
      const { entry } = await client.getAll(bytes(key))
      return view.isOutdatedBy({ key: bytes(key), entry: entry! })
    }
    assert.equal(await isOutdated('v/a', '1'), false)
    assert.equal(await isOutdated('other', '1'), false)
    assert.equal(await isOutdated('v/a', '2'), true)
    assert.equal(await isOutdated('v/b', '1'), true)
    assert.equal(view.isOutdatedBy({ key: bytes('v/a') }), true)
  })

  it('rendering waits for a restarted daemon to sync with its peers, but only until a timeout', async () => {
    replace(process.stderr, 'write', () => true)
    let asked = 0
    let completeAt = 3
    replace(client, 'ready', async () => ({
      ready: true,
      completeness:
        ++asked < completeAt ? { state: 'complete-as-of', asOf: 1 } : { state: 'complete' },
    }))
    const askedBeforeReading = (timeoutMs: number) =>
      new SyncedMapReader(client, timeoutMs).readWhenSynced(async () => asked)
    assert.equal(await askedBeforeReading(Infinity), 3)
    completeAt = Infinity
    assert.equal(await askedBeforeReading(0), 4)
  })

  it('a template reads all keys from one snapshot, despite concurrent writes and deletes', async () => {
    await Promise.all([put('site/v1', 'one'), put('site/current', 'site/v1')])
    const page = await new SyncedMapReader(client, 0).readWhenSynced(async (view) => {
      const pointer = await view.get(bytes('site/current'))
      await Promise.all([put('site/v2', 'two'), put('site/current', 'site/v2')])
      await client.delete(bytes('site/v1'))
      assert.equal(await view.count(bytes('site/v2')), 0)
      return view.get(pointer!.value)
    })
    assert.equal(Buffer.from(page!.value).toString(), 'one')
  })

  it('rendering warns if causal order is not guaranteed, or if its snapshot closes early', async () => {
    writeFileSync(daemons.path('t'), '{{ "one" | get }}')
    const template = await loadTemplate(daemons.path('t'))
    const reader = new SyncedMapReader(client, 0)
    const open = client.openView.bind(client)
    async function said(openView: typeof open): Promise<string> {
      let text = ''
      replace(process.stderr, 'write', (line: unknown) => (text += String(line)) !== '')
      replace(client, 'openView', openView)
      assert.equal(await reader.readWhenSynced(template), '1')
      return text
    }
    const unordered: typeof open = async () => ({ ...(await open()), order: 'catching-up' })
    const ended: typeof open = () => open().then((view) => view.close().then(() => view))
    assert.equal(await said(open), '')
    assert.match(await said(unordered), /order of writes is not kept \(catching-up\)/)
    assert.equal(await said(unordered), '')
    assert.match(await said(open), /in order again/)
    assert.match(await said(ended), /no read view \(VIEW_ENDED\)/)
  })

  const ENOUGH = new Error('enough')
  const timing = { debounceMs: 20, timeoutMs: Infinity }

  it('a command rereads its input keys if one changes during the read', async () => {
    const keys = Array.from({ length: 40 }, (_, i) => `many/${i + 10}`)
    let readings = 0
    const reacting = runOnChanges(client, timing, {
      async read(view) {
        let found = 0
        for (const key of keys) if ((await view.get(bytes(key))) !== undefined) found++
        // First before any watch has begun, then while one runs.
        if (readings < 3) await put(keys[readings++]!, 'x')
        return found
      },
      act: (found) => (found === 3 ? Promise.reject(ENOUGH) : Promise.resolve('done')),
    })
    await assert.rejects(reacting, ENOUGH)
  })

  it('the debounced action still runs if changes never pause', async () => {
    const stop = new AbortController()
    const writing = (async () => {
      for (let i = 0; !stop.signal.aborted; i++)
        await Promise.all([put('busy', `${i}`), setTimeout(1)])
    })()
    let runs = 0
    const reacting = runOnChanges(client, timing, {
      read: (view) => view.get(bytes('busy')),
      act: () => (++runs === 3 ? Promise.reject(ENOUGH) : Promise.resolve('done')),
    })
    await assert.rejects(reacting, ENOUGH).finally(() => stop.abort())
    await writing
  })

  it('an invalid command line is rejected before anything runs', async () => {
    const template = daemons.path('t')
    writeFileSync(template, 'text')
    for (const [line, message] of [
      ['watch a/ --exec', /the command is missing/],
      ['watch a/ --exec cat', /the command goes after --/],
      ['watch a/ -- cat', /a command needs --exec/],
      ['watch a/ --debounce 1s', /--debounce needs --exec/],
      ['watch --debounce 5 --exec -- cat', /--debounce: .*lacks a unit/],
      ['register k -- sleep 1', /an argument is missing before --/],
      ['register k v python3 -m http.server', /your command goes after --/],
      ['register k v --', /the command is missing/],
      ['register k v --tolerate 2', /--tolerate needs --check/],
      [`register k v --check tcp://127.0.0.1:1 --check-ca ${template}`, /needs --check https/],
      [`register k v --check https://127.0.0.1:1 --check-ca ${template}`, /no certificate/],
      ['watch a/ --command-timeout 1s', /--command-timeout needs --exec/],
      [`render ${template} ${template}.out --check true`, /would test the old one/],
      ['register k v --ttl 1ms -- true', /--ttl: expected a duration from 100ms/],
      ['register k v --check localhost:80 -- true', /--check: expected a URL/],
      [`render ${template} - --watch`, /need a file/],
      [`render ${template} ${template}`, /is the template/],
    ] as const) {
      const { code, err } = await typingAt(socket())(line)
      assert.match(err, message)
      assert.equal(code, 2, line)
    }
    assert.equal(readFileSync(template, 'utf8'), 'text')
  })
})
