/** Paging through a sorted set whose scores tie, in each interface. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { loadTemplate } from '../../../../src/cli/act/template.ts'
import { TrackedMapView } from '../../../../src/cli/act/tracked-map-view.ts'
import { connect } from '../../../../src/client/index.ts'
import type { Client, Scored } from '../../../../src/client/index.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { rawRequest } from '../../../harness/control.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { lines, promptAtDaemon } from '../../../harness/prompt.ts'
import { WireClient } from '../../../harness/redis.ts'

/** 30 posts in ascending order. The latest 15 have one score. */
const POSTS = Array.from({ length: 30 }, (_, n) => ({
  member: `post:é ${10 + n}`,
  score: 1772366400000 + Math.min(n, 15),
}))

type Pager = (last: Scored | undefined, reverse: boolean) => Promise<Scored[]>

const cursorOf = (last?: Scored): string => (last ? `${last.score}:${last.member}` : '')
const parseLines = (text: string): Scored[] =>
  text.split('\n').flatMap((line) => (line === '' ? [] : (JSON.parse(line) as Scored)))

describeEachMap('the paging cursor of a sorted set', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  let map: Client
  let redis: WireClient
  const fill = () => map.zadd('feed', Object.fromEntries(POSTS.map((p) => [p.member, p.score])))
  beforeEach(async () => {
    map = await connect({ socket: served.socketPath })
    redis = new WireClient(served.redisSocket)
    await fill()
  })
  afterEach(() => redis.end())

  const PAGERS: Record<string, Pager> = {
    'the Node client': (cursor, reverse) => map.zrange('feed', { stop: 9, reverse, cursor }),
    async 'the command line'(last, reverse) {
      const flags = ['--json', '--cursor', cursorOf(last), ...(reverse ? ['--reverse'] : [])]
      return parseLines((await type(['zrange', 'feed', '0', '9', ...flags])).out)
    },
    async HTTP(last, reverse) {
      const path = `/v1/keys/feed?stop=9&reverse=${reverse}&cursor=${encodeURIComponent(cursorOf(last))}`
      return parseLines((await rawRequest(served.socketPath, 'GET', path)).body.toString())
    },
    async 'ZRANGE in a Redis client'(last, reverse) {
      const read = async (...range: string[]): Promise<Scored[]> => {
        const flags = ['BYSCORE', ...(reverse ? ['REV'] : []), 'WITHSCORES', ...range.slice(2)]
        const { items = [] } = await redis.ask('ZRANGE', 'feed', ...range.slice(0, 2), ...flags)
        const texts = items.map(({ text = '' }) => Buffer.from(text, 'latin1').toString())
        return texts.flatMap((member, at) =>
          at % 2 ? [] : { member, score: Number(texts[at + 1]) },
        )
      }
      const [begin, end] = reverse ? ['+inf', '-inf'] : ['-inf', '+inf']
      const rest = await read(last ? `(${last.score}` : begin, end, 'LIMIT', '0', '10')
      if (last === undefined) return rest
      const tied = (await read(String(last.score), String(last.score))).filter(({ member }) =>
        reverse ? member < last.member : member > last.member,
      )
      return [...tied, ...rest].slice(0, 10)
    },
  }

  it('is needed because paging by score alone skips tied entries', async () => {
    let seen = 0
    for (let before = Infinity; ;) {
      const page = await map.zrange('feed', { stop: 9, reverse: true, before })
      if (page.length === 0) break
      seen += page.length
      before = page.at(-1)!.score
    }
    assert.equal(seen, 25)
  })

  for (const [name, pager] of Object.entries(PAGERS)) {
    it(`neither skips nor repeats an entry under concurrent adds and removes (via ${name})`, async () => {
      for (const reverse of [false, true]) {
        for (const removesCursor of [false, true]) {
          await map.delete('feed')
          await fill()
          const seen: Scored[] = []
          for (let page = await pager(undefined, reverse); page.length > 0;) {
            seen.push(...page)
            assert.ok(seen.length <= POSTS.length)
            const last = page.at(-1)!
            // It ties with the cursor, on the side that was read, and so shifts all ranks.
            await map.zadd('feed', { [`${reverse ? 'z' : 'a'}${seen.length}`]: last.score })
            if (removesCursor) await map.zrem('feed', last.member)
            page = await pager(last, reverse)
          }
          assert.deepEqual(seen, reverse ? POSTS.toReversed() : POSTS)
        }
      }
    })
  }

  it('returns an entry added after the cursor position, and respects the score bounds', async () => {
    await map.zadd('z', { '': -Infinity, a: -1, b: 2, d: 2, e: 3 })
    await map.zadd('z', { c: 2 })
    await shows('zrange z --cursor 2:b --before 3', { out: lines('c\t2', 'd\t2') })
    await shows('zrange 7a --cursor 2:64 --hex --from 0 --reverse', {
      out: lines('63\t2', '62\t2'),
    })
    await shows('zrange z 0 0 --cursor -inf:', { out: lines('a\t-1') })
    await shows('zrange z --cursor 3:e --before 0')
    const cursor = { score: 2, member: Uint8Array.of(0x63, 0xff) }
    assert.deepEqual(await map.zrange('z', { cursor, stop: 0 }), [{ member: 'd', score: 2 }])
    writeFileSync(file('template'), '{{ "z" | zrange: cursor: "2:c" | map: "member" | join }}')
    const view = new TrackedMapView(new ControlClient({ socketPath: served.socketPath }))
    assert.equal(await (await loadTemplate(file('template')))(view), 'd e')
  })

  it('is rejected if it is malformed, or the key is not a sorted set', async () => {
    assert.match((await type('zrange feed --cursor 17')).err, /--cursor: expected SCORE:MEMBER/)
    await assert.rejects(map.zrange('feed', { cursor: '1:a' } as object), TypeError)
    await assert.rejects(map.zrange('feed', { cursor: { score: 1 } } as object), TypeError)
    await map.rpush('list', 'one')
    for (const [target, code] of [
      ['feed?cursor=post:17', /BAD_REQUEST/],
      ['list?cursor=1:a', /WRONG_KIND/],
    ] as const) {
      const { body } = await rawRequest(served.socketPath, 'GET', `/v1/keys/${target}`)
      assert.match(body.toString(), code)
    }
  })
})
