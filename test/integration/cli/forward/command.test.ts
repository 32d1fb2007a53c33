/** The command line of `hearsay forward`, with a command and with HTTP servers as targets. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { IncomingMessage, RequestListener, Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { text } from 'node:stream/consumers'

import { defaultConfig } from '../../../../src/index.ts'
import type { Daemon } from '../../../../src/index.ts'
import { certify } from '../../../harness/certificates.ts'
import { parseLines } from '../../../harness/cli.ts'
import { bytes } from '../../../harness/daemons.ts'
import { EmbeddedCluster } from '../../../harness/embedded.ts'
import { replacements } from '../../../harness/replacements.ts'
import { typingAt } from '../../../harness/typing.ts'

type Line = Record<string, string>

describe('hearsay forward', () => {
  const daemons = new EmbeddedCluster()
  const { replace, restore } = replacements()
  const servers: Server[] = []
  let daemon: Daemon
  let requests: { message: IncomingMessage; body: string }[]

  const forward = (...words: string[]) =>
    typingAt(defaultConfig(daemons.path('a')).socket.path)(['forward', ...words])
  const left = (): string[] =>
    daemon.scan({ limit: 100 }).map(({ key }) => Buffer.from(key).toString())

  beforeEach(async () => {
    requests = []
    replace(process, 'env', { PATH: process.env['PATH'] })
    daemon = await daemons.start('a')
    await daemon.put(bytes('out/1'), bytes('one'))
    await daemon.put(bytes('out/2'), Uint8Array.of(0, 255))
  })

  afterEach(async () => {
    restore()
    for (const server of servers.splice(0)) server.close().closeAllConnections()
    await daemons.end()
  })

  async function listening(server: Server): Promise<number> {
    servers.push(server.listen(0, '127.0.0.1'))
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  /** Answers with the status of `statusOf`; never if that is undefined. */
  function answering(statusOf: (body: string) => number | undefined): RequestListener {
    return (message, response) =>
      void text(message).then((body) => {
        requests.push({ message, body })
        const status = statusOf(body)
        if (status !== undefined) response.writeHead(status, { location: '/login' }).end()
      })
  }

  const serve = async (statusOf: (body: string) => number | undefined): Promise<string> =>
    `http://127.0.0.1:${await listening(createServer(answering(statusOf)))}`

  it('warns at the start of its help that it deletes the delivered keys', async () => {
    assert.match((await forward('--help')).out, /^Usage: .*\n\nDELETE /)
  })

  it('prints the lines with --dry-run, and touches neither the target nor the map', async () => {
    const { code, out, err } = await forward('out/', '--dry-run', '--to', await serve(() => 200))
    const { dot, time, writer } = daemon.get(bytes('out/1'))!.siblings[0]!
    const [first, second] = parseLines<Line>(out)
    assert.deepEqual(first, {
      id: `default/${dot.actor}:${dot.counter}`,
      map: 'default',
      key: 'out/1',
      value: 'one',
      time: new Date(time.ms).toISOString(),
      writer,
    })
    assert.equal(second!['valueBase64'], 'AP8=')
    assert.deepEqual([code, err], [0, 'hearsay: would deliver and delete 2 values\n'])
    assert.deepEqual([left(), requests], [['out/1', 'out/2'], []])
    assert.match((await forward('none/', '--dry-run')).err, /0 values; for other maps, add --map/)
  })

  it('rejects invalid usage without echoing credentials', async () => {
    writeFileSync(daemons.path('headers'), 'secret')
    for (const [words, message] of [
      [['', '--', 'true'], /PREFIX is empty/],
      [['out/'], /the target is missing/],
      [['out/', 'true'], /the command goes after --/],
      [['out/', '--to', 'mysql://me:secret@127.0.0.1'], /must look like/],
      [['out/', '--to', 'postgres://127.0.0.1:1/secret@127.0.0.1/db'], /percent-encoded/],
      [['out/', '--to', 'http://127.0.0.1:1', '--', 'true'], /but the target is a command/],
      [['out/', '--to', 'http://127.0.0.1:1', '--table', 't'], /--table is for PostgreSQL/],
      [['out/', '--to', 'postgres://127.0.0.1:1', '--table', 'a.b.c'], /SCHEMA\.NAME/],
      [
        ['out/', '--to', 'http://127.0.0.1:1', '--to-header-file', daemons.path('headers')],
        /line 1/,
      ],
      [
        ['out/', '--dry-run', '--to', 'http://ingest.invalid', '--to-header-file', 'h'],
        /not encrypted/,
      ],
      ...[
        'postgres://me:secret@127.0.0.1:1/db',
        'postgres://127.0.0.1:1/db?password=secret',
        'http://me:secret@127.0.0.1:1',
        'https://secret@127.0.0.1:1',
        'http://secret:@127.0.0.1:1',
      ].map(
        (url) =>
          [
            ['out/', '--once', '--to', url],
            /could see the (password|credentials) in --to/,
          ] as const,
      ),
      [['out/', '--batch-size', '0', '--', 'true'], /--batch-size/],
      [['out/', '--batch-size', '1001', '--', 'true'], /at most 1000/],
      [['out/', '--metrics-file', daemons.path('no/file'), '--', 'true'], /--metrics-file: ENOENT/],
    ] as const) {
      const { code, err } = await forward(...words)
      assert.equal(code, 2, err)
      assert.match(err, message)
      assert.doesNotMatch(err, /secret/)
    }
    assert.equal(left().length, 2)
  })

  it('gives UTF-8 with control characters as text, and also as the base64 of earlier releases', async () => {
    const coloured = '\x1b[31mERROR\x1b[0m größe'
    await daemon.put(bytes('out/3\x07'), bytes(coloured))
    await daemon.put(bytes('out/4'), bytes('a\0b'))
    const [, , both, nul] = parseLines<Line>((await forward('out/', '--dry-run')).out)
    assert.deepEqual(
      [both!['key'], both!['keyBase64'], both!['value'], both!['valueBase64']],
      ['out/3\x07', btoa('out/3\x07'), coloured, Buffer.from(coloured).toString('base64')],
    )
    assert.deepEqual([nul!['value'], nul!['valueBase64']], [undefined, btoa('a\0b')])
  })

  describe('to a subprocess', () => {
    it('keeps every line whole with the example of the help, also after a write that a full disk cut short', async () => {
      const [, example] = /-- sh -c '(.*)'/.exec((await forward('--help')).out)!
      await daemon.put(bytes('out/3'), bytes('x'.repeat(2000)))
      const lines = (await forward('out/', '--dry-run')).out.trimEnd().split('\n')
      const run = (limit: string) =>
        forward(
          'out/',
          '--once',
          '--',
          'sh',
          '-c',
          `exec 2>/dev/null; cd "$0"; ${limit} ${example!}`,
          daemons.path('a'),
        )
      const full = await run(`trap '' XFSZ; ulimit -f 1;`)
      assert.deepEqual([full.code, left().length], [1, 3])
      assert.doesNotMatch(full.err, /rejected/)
      assert.deepEqual([(await run('')).code, left()], [0, []])
      const stored = readFileSync(daemons.path('a/out.jsonl'), 'utf8').split('\n')
      assert.deepEqual(
        lines.filter((line) => !stored.includes(line)),
        [],
      )
    })

    it('gets smaller batches if it is too slow for a large one', async () => {
      const script = '[ "$(wc -l)" -le 1 ] || exit 124'
      const shown = await forward('out/', '--once', '--', 'sh', '-c', script)
      assert.deepEqual([shown.code, shown.err, left()], [0, '', []])
    })

    it('pipes the values as NDJSON, and deletes their keys after the subprocess exits with 0', async () => {
      const file = daemons.path('lines')
      const lines = (await forward('out/', '--dry-run')).out
      const shown = await forward('out/', '--once', '--json', '--', 'sh', '-c', 'cat > "$0"', file)
      assert.deepEqual(shown, {
        code: 0,
        out: '{"delivered":2,"rejected":0,"complete":true}\n',
        err: '',
      })
      assert.deepEqual([readFileSync(file, 'utf8'), left()], [lines, []])
    })

    it('deletes no key if the subprocess fails, hangs or does not exist', async () => {
      for (const [words, message] of [
        [['--once', '--', 'false'], /false exited with code 1/],
        [['--once', '--command-timeout', '50ms', '--', 'sleep', '60'], /was ended after 50ms/],
        [['--', daemons.path('missing')], /no such program/],
      ] as const) {
        const { code, err } = await forward('out/', ...words)
        assert.deepEqual([code, left().length], [1, 2])
        assert.match(err, message)
      }
    })

    it('deletes the keys of delivered values, but keeps a key whose value the subprocess rejects', async () => {
      const { code, err } = await forward('out/', '--once', '--', 'sh', '-c', '! grep -q Base64')
      assert.deepEqual([code, left()], [1, ['out/2']])
      assert.match(err, /out\/2 in the map default was rejected/)
    })
  })

  describe('to a URL', () => {
    it('posts NDJSON with HTTP headers read from a file', async () => {
      writeFileSync(daemons.path('headers'), '# ours\r\nAuthorization: Bearer secret\r\n')
      const lines = (await forward('out/', '--dry-run')).out
      const to = [
        '--to',
        `${await serve(() => 204)}/in?a=1`,
        '--to-header-file',
        daemons.path('headers'),
      ]
      assert.equal((await forward('out/', '--once', ...to)).code, 0)
      const { message, body } = requests[0]!
      const { method, url, headers } = message
      assert.deepEqual(
        [method, url, headers['content-type'], headers.authorization, body, left()],
        ['POST', '/in?a=1', 'application/x-ndjson', 'Bearer secret', lines, []],
      )
    })

    it('treats only a 2xx response as an acknowledgement, and logs only the origin of the URL', async () => {
      for (const status of [302, 401, 429, 500, 503]) {
        const url = `${await serve(() => status)}/secret?secret`
        process.env['HEARSAY_FORWARD_TO'] = url.replace('//', '//me:secret@')
        const { code, err } = await forward('out/', '--once')
        assert.deepEqual([code, left().length], [1, 2])
        assert.match(err, new RegExp(`failed: the server answered ${status}`))
        assert.doesNotMatch(err, /secret/)
      }
      assert.equal(requests[0]!.message.headers.authorization, `Basic ${btoa('me:secret')}`)
    })

    it('sends at most --batch-size values at a time', async () => {
      await forward('out/', '--once', '--batch-size', '1', '--to', await serve(() => 200))
      assert.deepEqual([requests.map(({ body }) => parseLines(body).length), left()], [[1, 1], []])
    })

    it('sends nothing before the time of Retry-After, in seconds or as a date', async () => {
      const past = {
        date: 'Mon, 01 Jan 2001 00:00:00 GMT',
        'retry-after': 'Mon, 01 Jan 2001 00:00:01 GMT',
      }
      for (const [status, headers] of [
        [429, { 'retry-after': '1' }],
        [503, past],
      ] as const) {
        await daemon.put(bytes('out/1'), bytes('one'))
        const times: number[] = []
        const server = createServer((message, response) => {
          const isFirst = times.push(performance.now()) === 1
          message
            .resume()
            .on('end', () => (isFirst ? response.writeHead(status, headers) : response).end())
        })
        const { code } = await forward(
          'out/',
          '--once',
          '--to',
          `http://127.0.0.1:${await listening(server)}`,
        )
        assert.deepEqual([code, times.length, left()], [0, 2, []])
        assert.ok(times[1]! - times[0]! > 990)
      }
    })

    it('logs the start of an error text, without the credentials that it repeats', async () => {
      writeFileSync(daemons.path('headers'), 'X-Key: Token secret-1\n')
      const server = createServer(({ url, headers }, response) => {
        const echo = `${url} ${headers.authorization} ${String(headers['x-key']).slice(6)} secret 4`
        response.writeHead(401).end(`quota\nexceeded \x1b[2J ${echo} ${'x'.repeat(100_000)}`)
      })
      const url = `http://me:secret%204@127.0.0.1:${await listening(server)}/secret-2?key=secret-3`
      process.env['HEARSAY_FORWARD_TO'] = url
      const { err } = await forward('out/', '--once', '--to-header-file', daemons.path('headers'))
      assert.match(err, /answered 401 Unauthorized: quota exceeded .*x…\n/)
      for (const hidden of ['secret', btoa('me:secret 4'), '\x1b', 'x'.repeat(200)])
        assert.ok(!err.includes(hidden), err)
    })

    it('times out if the server does not respond', async () => {
      const url = await serve(() => undefined)
      const { code, err } = await forward('out/', '--once', '--to', url, '--to-timeout', '50ms')
      assert.deepEqual([code, left().length], [1, 2])
      assert.match(err, /no answer in time/)
    })

    it('delivers the valid values even if the server rejects the empty probe request', async () => {
      const url = await serve((body) => (body === '' ? 400 : body.includes('Base64') ? 500 : 200))
      assert.equal((await forward('out/', '--once', '--to', url)).code, 1)
      assert.deepEqual(left(), ['out/2'])
    })

    it('splits a batch that is too large for the server', async () => {
      const url = await serve((body) => (parseLines(body).length > 1 ? 413 : 200))
      assert.deepEqual(await forward('out/', '--once', '--to', url), { code: 0, out: '', err: '' })
      assert.deepEqual(left(), [])
    })

    it('goes through HTTPS_PROXY, and trusts a private CA only if it is given', async () => {
      const files = { tlsCertFile: daemons.path('cert'), tlsKeyFile: daemons.path('key') }
      const cert = certify(files, '127.0.0.1', 'ingest.invalid')
      const tls = { cert, key: readFileSync(files.tlsKeyFile) }
      const port = await listening(
        createTlsServer(
          tls,
          answering(() => 200),
        ),
      )
      const proxy = createServer().on('connect', (_message, client: Socket) => {
        const server = connect(port, '127.0.0.1')
        client.write('HTTP/1.1 200 OK\r\n\r\n')
        client.on('error', () => server.destroy()).pipe(server)
        server.on('error', () => client.destroy()).pipe(client)
      })
      process.env['HTTPS_PROXY'] = `http://127.0.0.1:${await listening(proxy)}`
      const words = ['out/', '--once', '--to', 'https://ingest.invalid/']
      assert.match((await forward(...words)).err, /not trusted. For a private CA, set --to-ca-file/)
      assert.equal((await forward(...words, '--to-ca-file', files.tlsCertFile)).code, 0)
      assert.deepEqual([requests[0]!.message.headers.host, left()], ['ingest.invalid', []])
    })
  })
})
