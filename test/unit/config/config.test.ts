import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import * as fc from 'fast-check'
import { parse } from 'yaml'

import { defaultConfig, defaultDataDir, defaultSocket } from '../../../src/config/config.ts'
import type { HostEnvironment } from '../../../src/config/config.ts'
import { resolveConfig, envVariableName } from '../../../src/config/resolve.ts'
import type { Assignment } from '../../../src/config/resolve.ts'
import { settingPaths } from '../../../src/config/schema.ts'
import { formatDuration, formatSize, parseDuration, parseSize } from '../../../src/config/units.ts'
import { HearsayError } from '../../../src/errors.ts'
import { SCALE } from '../../harness/scale.ts'

const user: HostEnvironment = {
  env: {},
  root: false,
  home: '/home/ann',
  hostname: 'edge-7',
  platform: 'linux',
}
const withEnv = (env: Record<string, string>): HostEnvironment => ({ ...user, env })
const root: HostEnvironment = { ...user, root: true, home: '/root' }

/** The message of the error that `attempt` throws. */
function messageOf(attempt: () => unknown, code = 'BAD_CONFIG'): string {
  let message = ''
  assert.throws(attempt, (error) => {
    assert(error instanceof HearsayError, String(error))
    assert.equal(error.code, code)
    message = error.message
    return true
  })
  return message
}

const refusalOf = (file: string) => messageOf(() => resolveConfig({ file, at: user }))

const flag = (knob: string, value: unknown): Assignment => ({
  path: knob.split('.'),
  value,
  by: `--${knob}`,
})

const PEERS = [
  '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD',
  '12D3KooWPgNkKMp8by9HfE2PT8oibckMRzhDVd1CWQHfbRRdmnft',
]

describe('config:', () => {
  let dir: string

  before(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hearsay-config-'))
  })

  after(() => rmSync(dir, { recursive: true }))

  function fileOf(...lines: string[]): string {
    const file = path.join(dir, 'x.yaml')
    writeFileSync(file, lines.join('\n'))
    return file
  }

  const resolve = (lines: string[], env: Record<string, string> = {}, flags: Assignment[] = []) =>
    resolveConfig({ file: fileOf(...lines), flags, at: withEnv(env), cwd: '/here' })

  const refusal = (lines: string[], env?: Record<string, string>) =>
    messageOf(() => resolve(lines, env)).replaceAll(dir + path.sep, '')

  describe('default.yaml', () => {
    const file = 'config/default.yaml'
    // Values that depend on the user, the host and other settings: the file names them without a value.
    const computed = [
      'data',
      'socket.path',
      'socket.group',
      'socket.map',
      'http.listen',
      'http.tlsCertFile',
      'http.tlsKeyFile',
      'redis.socket',
      'redis.listen',
      'redis.passwordFile',
      'redis.tlsCertFile',
      'redis.tlsKeyFile',
      'redis.notifyKeyspaceEvents',
      'metrics.listen',
      'websocket.tlsCertFile',
      'websocket.tlsKeyFile',
      'websocket.tlsCaFile',
      'networkKey',
      'join',
      'joinFile',
      'allow',
      'name',
      'bootstrapExpect',
      'members.forgetAfter',
      'limits.memory',
    ]
    const content: unknown = parse(readFileSync(file, 'utf8'))

    it('matches the built-in defaults exactly', () => {
      assert.deepEqual(resolveConfig({ file, at: user }), defaultConfig(undefined, user))
    })

    it('lists every setting in schema order, with a value unless it is computed', () => {
      const mentioned = (section: unknown, at: string[]): string[] =>
        typeof section === 'object' && section !== null && !Array.isArray(section)
          ? Object.entries(section).flatMap(([key, value]) => mentioned(value, [...at, key]))
          : [at.join('.') + (section === null ? ' (computed)' : '')]
      const expected = settingPaths()
        .map((knob) => knob.join('.'))
        .map((knob) => (computed.includes(knob) ? `${knob} (computed)` : knob))
      assert.deepEqual(mentioned(content, []), expected)
    })

    it('documents every setting with a comment', () => {
      const lines = readFileSync(file, 'utf8').split('\n')
      const bare = lines.filter((line, i) => {
        const knob = /^( *)[A-Za-z]+:( |$)/.test(line)
        return knob && !/^ *#/.test(lines[i - 1] ?? '')
      })
      assert.deepEqual(bare, ['socket:', 'log:', 'connections:'])
    })
  })

  describe('defaults', () => {
    it('use the conventional paths', () => {
      assert.equal(defaultDataDir(root), '/var/lib/hearsay')
      assert.equal(defaultDataDir(user), '/home/ann/.local/state/hearsay')
      assert.equal(defaultDataDir(withEnv({ XDG_STATE_HOME: '/s' })), '/s/hearsay')
      assert.equal(
        defaultDataDir(withEnv({ XDG_STATE_HOME: 'relative' })),
        '/home/ann/.local/state/hearsay',
      )
      const run = withEnv({ XDG_RUNTIME_DIR: '/run/user/1000' })
      assert.equal(defaultSocket(root, '/var/lib/hearsay'), '/run/hearsay/hearsay.sock')
      assert.equal(defaultSocket(run, defaultDataDir(run)), '/run/user/1000/hearsay.sock')
      assert.equal(
        defaultSocket(user, defaultDataDir(user)),
        '/home/ann/.local/state/hearsay/hearsay.sock',
      )
    })

    it('give each data directory its own socket', () => {
      const run = withEnv({ XDG_RUNTIME_DIR: '/run/user/1000' })
      assert.equal(defaultConfig('/tmp/a', run).socket.path, '/tmp/a/hearsay.sock')
      assert.equal(defaultConfig('/tmp/a', root).socket.path, '/tmp/a/hearsay.sock')
      assert.equal(resolve(['data: /tmp/b']).socket.path, '/tmp/b/hearsay.sock')
    })
  })

  describe('precedence', () => {
    it('is flag over environment over file over default', () => {
      const file = ['name: file', 'repair: {interval: 7s, sessionsMax: 2}', 'log: {level: warn}']
      const env = { HEARSAY_NAME: 'env', HEARSAY_REPAIR_INTERVAL: '8s', HEARSAY_LOG_LEVEL: '' }
      const config = resolve(file, env, [flag('name', 'flag')])
      assert.equal(config.name, 'flag')
      assert.equal(config.repair.interval, 8000)
      assert.equal(config.repair.sessionsMax, 2)
      assert.equal(config.log.level, 'warn', 'an empty variable is an unset one')
      assert.equal(config.repair.jitter, 0.25)
    })

    it('applies to every setting, including string values from the environment', () => {
      const values: Record<string, [file: string, env: string, resolved: unknown]> = {
        data: ['/f', '/e', '/e'],
        'socket.path': ['/f/s', '/e/s', '/e/s'],
        'socket.mode': ['0600', '0660', 0o660],
        'socket.group': ['f', 'staff', 'staff'],
        'socket.map': ['f', 'own', 'own'],
        extraSockets: [
          '[{path: /f, access: full}]',
          '[{"path": "/e", "access": "read"}]',
          [{ path: '/e', access: 'read' }],
        ],
        'http.listen': ['127.0.0.1:1', '127.0.0.1:2', '/ip4/127.0.0.1/tcp/2'],
        'http.tokens': [
          '[{file: /f, access: write}]',
          '[{"file": "/e", "access": "read"}]',
          [{ file: '/e', access: 'read' }],
        ],
        'http.tlsCertFile': ['/f.crt', '/e.crt', '/e.crt'],
        'http.tlsKeyFile': ['/f.key', '/e.key', '/e.key'],
        'http.behindTlsProxy': ['false', 'true', true],
        'http.allowOrigins': [
          '[https://f.example]',
          'https://E.example:443/',
          ['https://e.example'],
        ],
        'redis.socket': ['/f/r', 'off', 'off'],
        'redis.listen': ['127.0.0.1:6379', '127.0.0.1:6380', '/ip4/127.0.0.1/tcp/6380'],
        'redis.allowRemote': ['false', 'true', true],
        'redis.passwordFile': ['/f', '/e', '/e'],
        'redis.tlsCertFile': ['/f.crt', '/e.crt', '/e.crt'],
        'redis.tlsKeyFile': ['/f.key', '/e.key', '/e.key'],
        'redis.loadingUntilReady': ['true', 'false', false],
        'redis.allowFlush': ['false', 'true', true],
        'redis.notifyKeyspaceEvents': ['KEA', 'Ex$', 'Ex$'],
        'metrics.listen': ['127.0.0.1:1', '127.0.0.1:2', '/ip4/127.0.0.1/tcp/2'],
        listen: [
          '[/ip4/127.0.0.1/tcp/1]',
          '/ip4/127.0.0.1/tcp/2, /ip6/::1/tcp/3',
          ['/ip4/127.0.0.1/tcp/2', '/ip6/::1/tcp/3'],
        ],
        announce: ['[/ip4/1.2.3.4/tcp/1]', '/dns4/e.example/tcp/2', ['/dns4/e.example/tcp/2']],
        bootstrap: ['[/ip4/1.2.3.4/tcp/1]', '/ip4/1.2.3.4/tcp/2', ['/ip4/1.2.3.4/tcp/2']],
        'websocket.tlsCertFile': ['/f.crt', '/e.crt', '/e.crt'],
        'websocket.tlsKeyFile': ['/f.key', '/e.key', '/e.key'],
        'websocket.tlsCaFile': ['/f.crt', '/e.crt', '/e.crt'],
        'discovery.mdns': ['false', 'true', true],
        networkKey: ['/f.key', '/e.key', '/e.key'],
        init: ['false', 'true', true],
        join: ['hearsay1-f', 'hearsay1-e', 'hearsay1-e'],
        joinFile: ['/f.ticket', '/e.ticket', '/e.ticket'],
        joinWait: ['false', 'true', true],
        adopt: ['false', 'true', true],
        allow: [`[${PEERS[0]}]`, PEERS.join(', '), PEERS],
        name: ['f', '17', '17'],
        first: ['false', 'true', true],
        bootstrapExpect: ['2', '3', 3],
        drainTimeout: ['1s', '0s', 0],
        'members.leaveOnStop': ['false', 'true', true],
        'members.forgetAfter': ['1d', '1m', 60_000],
        'log.level': ['warn', 'debug', 'debug'],
        'log.pretty': ['true', 'false', false],
        'repair.interval': ['1s', '2s', 2000],
        'repair.jitter': ['0.1', '0.2', 0.2],
        'repair.pullDelay': ['1s', '2s', 2000],
        'repair.gapDelay': ['100ms', '200ms', 200],
        'repair.sessionTimeout': ['1s', '2s', 2000],
        'repair.windowBytes': ['1MiB', '2MiB', 2 * 1024 * 1024],
        'repair.sessionsMax': ['1', '2', 2],
        'repair.bytesPerSecond': ['1MiB', '2MiB', 2 * 1024 * 1024],
        'repair.removalsMax': ['5', '6', 6],
        'repair.removalHold': ['1h', '2h', 7_200_000],
        'order.wait': ['1s', '2s', 2_000],
        'gossip.enabled': ['true', 'false', false],
        'gossip.inlineBytes': ['1KiB', '2KiB', 2048],
        'gossip.heartbeat': ['1s', '2s', 2000],
        'limits.valueBytes': ['1KiB', '2KiB', 2048],
        'limits.siblings': ['1', '2', 2],
        'limits.writeQueueBytes': ['17MiB', '18MiB', 18 * 1024 * 1024],
        'limits.inboxBytes': ['17MiB', '18MiB', 18 * 1024 * 1024],
        'limits.memory': ['64MiB', '2GiB', 2 * 1024 ** 3],
        'limits.watchKeys': ['1', '2', 2],
        'limits.watchersMax': ['1', '2', 2],
        'expiry.skew': ['1s', '2s', 2000],
        'expiry.grace': ['1m', '2m', 120_000],
        'expiry.fixedPrefixes': ['a/', 'b/', ['b/']],
        'expiry.purgeInterval': ['1s', '2s', 2000],
        'connections.wanted': ['6', '7', 7],
        'connections.max': ['2', '3', 3],
        'connections.leaves': ['0', '3', 3],
        'connections.dialBackoffMax': ['1s', '2s', 2000],
        'connections.pingAfter': ['1s', '2s', 2000],
        'connections.metered': ['false', 'true', true],
        'connections.compression': ['true', 'false', false],
        'store.scrubInterval': ['1h', '0s', 0],
        'store.valuesOnDisk': ['true', 'false', false],
      }
      assert.deepEqual(
        Object.keys(values),
        settingPaths().map((knob) => knob.join('.')),
        'a knob without a case here',
      )
      for (const [knob, [inFile, inEnv, resolved]] of Object.entries(values)) {
        const keys = knob.split('.')
        const nested = keys.reduceRight((inner, key) => `{${key}: ${inner}}`, inFile)
        const at = (config: unknown) =>
          keys.reduce<unknown>((part, key) => (part as Record<string, unknown>)[key], config)
        assert.deepEqual(at(resolve([nested], { [envVariableName(keys)]: inEnv })), resolved, knob)
        assert.notDeepEqual(at(resolve([nested])), resolved, knob)
      }
    })

    it('takes the file from HEARSAY_CONFIG when no flag names one', () => {
      const file = fileOf('name: by-variable')
      assert.equal(resolveConfig({ at: withEnv({ HEARSAY_CONFIG: file }) }).name, 'by-variable')
    })

    it('ignores environment variables that are not settings', () => {
      assert.equal(resolve([], { HEARSAY_PORT: 'tcp://10.0.0.1:80' }).name, 'edge-7')
    })
  })

  describe('the loader accepts', () => {
    it('an empty file, comments, and sections whose lines are commented out', () => {
      const defaults = defaultConfig(undefined, user)
      assert.deepEqual(resolve([]), defaults)
      assert.deepEqual(resolve(['# nothing', 'repair:', '  # interval: 5s', 'listen:']), defaults)
    })

    it('relative paths, both in the config file and in environment variables', () => {
      assert.equal(resolve(['data: d']).data, path.join(dir, 'd'))
      assert.equal(resolve(['networkKey: ~/k']).networkKey, '/home/ann/k')
      assert.equal(resolve([], { HEARSAY_DATA: 'd' }).data, '/here/d')
    })

    it('permission bits in any notation', () => {
      for (const mode of ['0640', '0o640', '640', '"0640"', "'640'"]) {
        assert.equal(resolve([`socket: {mode: ${mode}}`]).socket.mode, 0o640, mode)
      }
    })

    it('addresses in common notations, from the file, a variable and a flag', () => {
      const env = { HEARSAY_ANNOUNCE: 'db1.example:7400, [3fff::5]:4001' }
      const flags = [{ path: ['listen'], value: ['localhost:4001'], by: '--listen' }]
      const config = resolve(['bootstrap: [10.0.0.5:4001, db1]'], env, flags)
      assert.deepEqual(config.bootstrap, ['/ip4/10.0.0.5/tcp/4001', '/dns/db1/tcp/4001'])
      assert.deepEqual(config.announce, ['/dns/db1.example/tcp/7400', '/ip6/3fff::5/tcp/4001'])
      assert.deepEqual(config.listen, ['/ip4/127.0.0.1/tcp/4001'])
    })

    it('keywords case-insensitively, and a file in UTF-16', () => {
      const file = fileOf()
      writeFileSync(file, Buffer.from('\ufefflog: {level: WARN}\r\nfirst: "True"\r\n', 'utf16le'))
      const config = resolveConfig({ file, at: withEnv({ HEARSAY_DISCOVERY_MDNS: 'TRUE' }) })
      assert.equal(config.log.level, 'warn')
      assert(config.first && config.discovery.mdns)
    })

    it('a single address where a list is expected', () => {
      assert.deepEqual(resolve(['bootstrap: /ip4/1.2.3.4/tcp/1']).bootstrap, ['/ip4/1.2.3.4/tcp/1'])
    })
  })

  describe('the loader rejects', () => {
    const cases: Record<string, [lines: string[], message: string | RegExp]> = {
      'a wrong type': [
        ['# first', 'repair:', '  interval: true'],
        'x.yaml:3: repair.interval: expected a duration such as 5s, from 100ms to 1h, found true',
      ],
      'a number without a unit': [['repair: {interval: 5}'], /found 5$/],
      'a duration out of range': [['repair: {interval: 1ms}'], /from 100ms to 1h, found 1ms$/],
      'a size with a decimal unit': [
        ['limits:', '  valueBytes: 64KB'],
        'x.yaml:2: limits.valueBytes: expected a size such as 1MiB, from 1B to 16MiB, found 64KB',
      ],
      'a fraction where an integer is expected': [
        ['repair: {sessionsMax: 1.5}'],
        'x.yaml:1: repair.sessionsMax: expected an integer from 1 to 64, found 1.5',
      ],
      'a scalar where a section is expected': [
        ['gossip: off'],
        'x.yaml:1: gossip: expected a section with the keys enabled, inlineBytes, heartbeat; found off',
      ],
      'a mapping where a list is expected': [
        ['listen: {a: 1}'],
        /listen: expected a list of addresses, found/,
      ],
      'a malformed address': [
        ['bootstrap:', '  - /ip4/10.0.0.1/tcp/1', '  - 10.0.0.2/4001'],
        /^x\.yaml:3: bootstrap\.1: expected an address such as .*, found 10\.0\.0\.2\/4001; did you mean 10\.0\.0\.2:4001\?$/,
      ],
      'an address with an unsupported transport': [
        ['bootstrap: /ip4/10.0.0.1/udp/1/quic-v1'],
        /bootstrap.*expected/,
      ],
      'an unknown log level': [
        ['log: {level: verbose}'],
        /expected one of trace, .*found verbose$/,
      ],
      'invalid permission bits': [
        ['socket: {mode: 0900}'],
        /expected permission bits .*found 900$/,
      ],
      'a name that contains a space': [['name: "my laptop"'], /expected a name .*found my laptop$/],
      'an unknown key': [
        ['repair:', '  interval: 5s', '  intervall: 5s'],
        'x.yaml:3: repair.intervall: unknown key; did you mean repair.interval?',
      ],
      'a key in snake case, suggesting the right spelling': [
        ['', 'network_key: k'],
        'x.yaml:2: network_key: unknown key; did you mean networkKey?',
      ],
      'a setting in the wrong section, and suggests the right section': [
        ['skew: 1m'],
        'x.yaml:1: skew: unknown key; did you mean expiry.skew?',
      ],
      'an unknown setting, and lists the valid names if none is similar': [
        ['connections:', '  colour: red'],
        'x.yaml:2: connections.colour: unknown key; known here: wanted, max, leaves, dialBackoffMax, pingAfter, metered, compression',
      ],
      'a file whose top level is a list': [
        ['- a', '- b'],
        /^x\.yaml:1: expected a section with the keys data/,
      ],
      'a duplicate key': [['name: a', 'name: b'], /^x\.yaml:2:1: .*unique/],
      'malformed YAML': [['name: a', 'repair: [1, 2'], /^x\.yaml:2:\d+: /],
      'indentation with tabs': [['repair:', '\tinterval: 5s'], /^x\.yaml:2:1: /],
      'a file with several errors, showing the first and counting the others': [
        ['name: a b', 'repair: {interval: x}', 'foo: 1'],
        /^x\.yaml:1: name: .* \(and 2 more problems\)$/,
      ],
    }
    for (const [title, [lines, message]] of Object.entries(cases)) {
      it(title, () => {
        const found = refusal(lines)
        if (typeof message === 'string') assert.equal(found, message)
        else assert.match(found, message)
      })
    }

    it('an invalid environment variable', () => {
      assert.equal(
        refusal([], { HEARSAY_REPAIR_INTERVAL: '5' }),
        'HEARSAY_REPAIR_INTERVAL: expected a duration such as 5s, from 100ms to 1h, found 5',
      )
      assert.match(
        refusal([], { HEARSAY_LISTEN: '/ip4/127.0.0.1/tcp/0,:x' }),
        /^HEARSAY_LISTEN: expected an address .*found :x$/,
      )
    })

    it('a socket mode without owner access, and suggests 0660 for the decimal 432', () => {
      const mode = (text: string) => refusal([`socket: {mode: ${text}}`])
      assert.match(mode('432'), /socket\.mode: expected .*, found 432; did you mean 0660, of which/)
      assert.match(mode('384'), /found 384; did you mean 0600,/)
      assert.match(refusal([], { HEARSAY_SOCKET_MODE: '438' }), /MODE: .*; did you mean 0666,/)
      for (const bits of ['0060', '0400', '0']) assert.match(mode(bits), /owner can read and write/)
    })

    it('a path with surrounding quotes or a newline', () => {
      assert.match(refusal([], { HEARSAY_DATA: '"/srv/x"' }), /^HEARSAY_DATA: .*quotation marks/)
      assert.match(
        refusal([], { HEARSAY_DATA: '/srv/x\r' }),
        /^HEARSAY_DATA: [^]*ends with a newline/,
      )
    })

    it('an unusual whitespace character, but accepts all line endings', () => {
      assert.match(refusal(['name: a', 'first:\u00a0true']), /:2:7: an unusual space \(U\+00A0\)/)
      assert.match(refusal(['data: /srv/x\u00a0']), /:1:13: an unusual space/)
      assert.match(refusal(['data: "/srv/x\u00a0"']), /found "\/srv\/x\\u00a0"; there is a space/)
      assert.match(refusal(['repair: {interval: 5\u00a0s}']), /found "5\\u00a0s"$/)
      assert.equal(resolve(['data: /srv/my\u00a0map']).data, '/srv/my\u00a0map')
      assert.equal(resolve(['name: a\rfirst: true\r']).first, true)
    })

    it('an invalid flag', () => {
      const flags = [{ path: ['log', 'level'], value: 'loud', by: '--log-level' }]
      const message = messageOf(() => resolve([], {}, flags), 'BAD_ARGUMENT')
      assert.match(message, /^--log-level: expected one of .*found loud$/)
    })

    it('a file that is missing, a directory, binary, or not a config file', () => {
      assert.equal(refusalOf('/nowhere/x.yaml'), '/nowhere/x.yaml: no such file or directory')
      assert.match(refusalOf(dir), /illegal operation on a directory/)
      const file = path.join(dir, 'bytes')
      writeFileSync(file, Buffer.from([0xff, 0xfe, 0x00]))
      assert.match(refusalOf(file), /not UTF-16LE text; save it as UTF-8$/)
      writeFileSync(file, Buffer.alloc(1024 * 1024 + 1, '#'))
      assert.match(refusalOf(file), /larger than 1048576 bytes/)
    })

    it('a non-loopback listen address without a network key', () => {
      const open = ['listen: /ip4/0.0.0.0/tcp/4001']
      assert.match(
        refusal(open),
        /^listen: \/ip4\/0\.0\.0\.0\/tcp\/4001 can be reached.*network-key/,
      )
      assert.match(refusal(['listen: /ip6/::/tcp/4001']), /can be reached/)
      assert.equal(resolve([...open, 'networkKey: k']).listen.length, 1)
      assert.equal(resolve(['listen: [/ip6/::1/tcp/1, /ip4/127.1.2.3/tcp/1]']).listen.length, 2)
    })

    it('a write queue smaller than the largest value', () => {
      assert.match(refusal(['limits: {writeQueueBytes: 1MiB}']), /writeQueueBytes \(1MiB\) is less/)
    })

    it('YAML aliases that expand exponentially', () => {
      const bomb = ['a: &a [x, x, x, x, x, x, x, x, x, x]']
      for (let i = 0; i < 8; i++) {
        const [from, to] = [String.fromCodePoint(97 + i), String.fromCodePoint(98 + i)]
        bomb.push(`${to}: &${to} [${Array(10).fill(`*${from}`).join(', ')}]`)
      }
      assert.match(refusal(bomb), /alias/i)
    })

    it('arbitrary text with BAD_CONFIG, never with another error', async () => {
      const tokens =
        "repair interval listen : [ ] { } 5s *a &a !!binary ' | # 0o600 ~ __proto__ << ?".split(' ')
      const scraps = fc.constantFrom(...tokens, ' ', '  ', '\n', '- ', '"', '\t')
      await fc.assert(
        fc.property(fc.array(scraps, { maxLength: 12 }), (parts) => {
          try {
            resolve([parts.join('')])
          } catch (error) {
            assert(error instanceof HearsayError && error.code === 'BAD_CONFIG', String(error))
          }
        }),
        { numRuns: 100 * SCALE },
      )
    })
  })

  describe('units', () => {
    it('of durations and sizes are parsed', () => {
      assert.deepEqual(
        ['0s', '500ms', '5s', '1.5h', '7d', '10 m'].map(parseDuration),
        [0, 500, 5000, 5_400_000, 604_800_000, 600_000],
      )
      assert.deepEqual(
        ['0B', '512B', '64KiB', '1.5MiB', '1GiB'].map(parseSize),
        [0, 512, 65_536, 1_572_864, 1_073_741_824],
      )
      const bad = ['', '5', 's', '-5s', '5S', '5 s ', '1e3s', '0x5s', '99999999999d', '5sm']
      assert.deepEqual(bad.map(parseDuration), Array(bad.length).fill(undefined))
      assert.equal(parseSize('1KB'), undefined)
      assert.equal(parseDuration('5constructor'), undefined)
    })

    it('round-trip through formatting and parsing', async () => {
      await fc.assert(
        fc.property(fc.nat({ max: 10 ** 12 }), (value) => {
          assert.equal(parseDuration(formatDuration(value)), value)
          assert.equal(parseSize(formatSize(value)), value)
        }),
      )
      assert.deepEqual([0, 1500, 90_000, 3_600_000].map(formatDuration), [
        '0ms',
        '1500ms',
        '90s',
        '1h',
      ])
    })
  })
})
