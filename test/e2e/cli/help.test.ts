/** The help of both programs, its topics, and their version. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { EXIT } from '../../../src/terminal/exit.ts'
import { topicText } from '../../../src/cli/topics/index.ts'
import { settingPaths } from '../../../src/config/schema.ts'
import { ERROR_CODES } from '../../../src/errors.ts'
import { commandNames } from '../../harness/cli.ts'
import { InProcessHome } from '../../harness/in-process.ts'

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }

/** Codes that the source writes into logs. */
function loggedCodes(): string[] {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' })
  const sources = files.filter((file) => file.endsWith('.ts'))
  const text = sources.map((file) => readFileSync(path.join('src', file), 'utf8')).join('\n')
  const found = text.matchAll(/(?:\bcode: |#report\('\w+', )'([A-Z][A-Z_]+)'/g)
  return [...new Set(Array.from(found, ([, code]) => code!))]
}

describe('hearsay', function () {
  let home: InProcessHome

  beforeEach(() => {
    home = new InProcessHome()
  })

  afterEach(() => home.close())

  async function topicNames(): Promise<string[]> {
    const [, listed = ''] = (await home.ok('help', 'help')).split('Topics (')
    return [...listed.matchAll(/^ {2}([a-z-]+) {2}/gm)].map(([, name]) => name ?? '')
  }

  describe('help', () => {
    it('describes every command, with examples', async () => {
      const names = await commandNames(home)
      assert.deepEqual(names.sort(), [
        'allow',
        'append',
        'backup',
        'batch',
        'completion',
        'connect',
        'converged',
        'decr',
        'del',
        'doctor',
        'expire',
        'export',
        'fleet',
        'forward',
        'get',
        'hdel',
        'help',
        'hget',
        'hgetall',
        'hincr',
        'hset',
        'id',
        'import',
        'incr',
        'leave',
        'leaves',
        'list',
        'lpop',
        'lpush',
        'lrange',
        'lrem',
        'ltrim',
        'map',
        'members',
        'metrics',
        'mirror',
        'network-key',
        'peers',
        'persist',
        'put',
        'ready',
        'register',
        'removals',
        'remove',
        'render',
        'repair',
        'restore',
        'rpop',
        'rpush',
        'sadd',
        'sismember',
        'smembers',
        'srem',
        'status',
        'top',
        'ttl',
        'type',
        'verify',
        'watch',
        'web',
        'zadd',
        'zincr',
        'zrange',
        'zrem',
        'zscore',
      ])
      for (const name of names.filter((command) => command !== 'help')) {
        const { code, out, err } = await home.hearsay(name, '--help')
        assert.deepEqual([code, err], [0, ''], name)
        assert.match(out, new RegExp(`Examples:\n.*hearsay.* ${name}`, 's'), name)
        assert.match(out, /--socket <path>/, name)
        const [text = ''] = out.split('\nExamples:\n')
        const long = text.split('\n').filter((line) => line.length > 80)
        assert.deepEqual(long, [], `${name}: too long for a terminal of 80 columns`)
      }
      assert.equal(await home.ok('help', 'put'), await home.ok('put', '--help'))
    })

    it('of get, hgetall, list and watch points to --json for the exact value', async () => {
      for (const name of ['get', 'hgetall', 'list', 'watch']) {
        assert.match(await home.ok('help', name), /In a pipe, .*\n--json has the exact value/, name)
      }
    })

    it('accepts -h and -v, and command aliases such as set, rm and ls', async () => {
      assert.equal(await home.ok('-h'), await home.ok('--help'))
      assert.equal(await home.ok('-v'), `${version}\n`)
      for (const [name, known] of [
        ['set', 'put'],
        ['rm', 'del'],
        ['delete', 'del'],
        ['keys', 'list'],
        ['ls', 'list'],
      ] as const) {
        const help = await home.ok(known, '--help')
        assert.equal(await home.ok(name, '-h'), help)
        assert.equal(await home.ok('help', name), help)
      }
    })

    it('lists the exit codes and examples of each program', async () => {
      for (const program of ['hearsay', 'hearsayd'] as const) {
        const { code, out } = await home.run(program, ['--help'])
        assert.equal(code, 0)
        assert.match(out, /Exit codes: 0 /)
        assert.match(out, /Examples:\n {2}hearsay/)
      }
    })
  })

  describe('help topics', () => {
    it('are listed, and each fits an 80-column terminal', async () => {
      const topics = await topicNames()
      assert.ok(topics.includes('siblings') && topics.includes('codes'), topics.join())
      assert.ok((await home.ok('--help')).includes(topics.at(-1)!))
      for (const topic of topics) {
        const page = await home.ok('help', topic)
        assert.match(page, /^[A-Z][A-Z ,-]+\n\n/m, topic)
        assert.match(page, /\nSEE ALSO\n {2}hearsay /, topic)
        // The settings are shown as they are in their file.
        if (topic === 'config') continue
        const own = page.slice(page.search(/^[A-Z][A-Z ,-]+$/m))
        const long = own.split('\n').filter((line) => line.length > 80 && line.includes(' '))
        assert.deepEqual(long, [], topic)
      }
    })

    it('refer only to commands and topics that exist', async () => {
      const topics = await topicNames()
      const known = new Set([...(await commandNames(home)), ...topics])
      for (const topic of topics) {
        const page = await home.ok('help', topic)
        const named = [...page.matchAll(/hearsay help\s+([a-z-]+(?:, [a-z-]+)*)/g)]
        for (const name of named.flatMap(([, names]) => names!.split(', '))) {
          assert.ok(known.has(name), `${topic} refers to ${name}`)
        }
      }
    })

    it('explain every error code, exit code and setting', async () => {
      const codes = await home.ok('help', 'codes')
      for (const code of ERROR_CODES) assert.match(codes, new RegExp(`^  ${code}\n {6}\\S`, 'm'))
      const exits = await home.ok('help', 'exit-codes')
      for (const code of Object.values(EXIT)) assert.match(exits, new RegExp(`^  ${code} `, 'm'))
      const settings = await home.ok('help', 'config')
      for (const knob of settingPaths())
        assert.match(settings, new RegExp(`^ *${knob.at(-1)}:`, 'm'))
    })

    it('can be found by common search terms', async () => {
      for (const word of ['expiration', 'lease']) {
        assert.equal(await home.ok('help', word), await home.ok('help', 'expiry'))
      }
      assert.ok((await home.ok('help', 'ttl')).endsWith(await home.ok('help', 'expiry')))
      assert.match(await home.ok('help', 'recover'), /hearsay restore \S+ --revive /)
      for (const word of ['joining', 'cluster', 'Bootstrap']) {
        assert.equal(await home.ok('help', word), await home.ok('help', 'join'))
      }
    })

    it('explain a single error code, even one that appears only in logs', async () => {
      for (const code of [...ERROR_CODES, ...loggedCodes()]) {
        assert.match(topicText(code) ?? code, new RegExp(`^${code}\n {6}\\S`))
      }
      assert.match((await home.run('hearsay', ['help', 'NO_DAEMON'])).out, /^NO_DAEMON\n {6}\S/)
      assert.equal(await home.ok('help', 'no_daemon'), topicText('NO_DAEMON'))
    })

    it('are suggested in the usage error for an unknown topic', async () => {
      const { code, out, err } = await home.hearsay('help', 'byzantine')
      assert.deepEqual([code, out], [2, ''])
      assert.match(err, /no command and no topic byzantine; topics: consistency, siblings/)
      const near = await home.hearsay('help', 'sibblings')
      assert.match(near.err, /did you mean "hearsay help siblings"\?/)
    })
  })

  it('prints the version', async () => {
    for (const program of ['hearsay', 'hearsayd'] as const) {
      const { code, out } = await home.run(program, ['--version'])
      assert.deepEqual([code, out], [0, `${version}\n`])
    }
  })
})
