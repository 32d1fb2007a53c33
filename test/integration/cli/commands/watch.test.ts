/** What `watch` prints for changes, and what it says about itself. */
import assert from 'node:assert/strict'
import type { WatchEvent } from '../../../../src/api/daemon.ts'
import { HearsayError } from '../../../../src/errors.ts'
import { blind, utf8 } from '../../../harness/control.ts'
import { describeEachMap, watcherCount } from '../../../harness/each-map.ts'
import { entry, sibling } from '../../../harness/entry-views.ts'
import { lines, promptAtDaemon, said, SYNCING } from '../../../harness/prompt.ts'
import { until } from '../../../harness/waits.ts'

const CAUGHT_UP: WatchEvent = { key: utf8(''), notice: 'caught-up', cursor: 'c1' }
const ANEW: WatchEvent = { key: utf8(''), notice: 'anew' }
const GONE: WatchEvent = { key: utf8('gone'), cursor: 'c2' }
const END = 'the end (WATCH_OVERFLOW)'

describeEachMap('hearsay watch', (served) => {
  const { daemon, replace, type, shows } = promptAtDaemon(served)

  /** The daemon restarts between two runs. An error after the last one ends the command. Returns what the command asks for. */
  function sends(...runs: WatchEvent[][]): string[] {
    const asked: string[] = []
    replace(daemon(), 'watch', async function* (prefix, _signal, after) {
      asked.push(`"${Buffer.from(prefix).toString()}" after ${after}`)
      yield* runs.shift() ?? []
      throw new HearsayError(runs.length > 0 ? 'STOPPING' : 'WATCH_OVERFLOW', 'the end')
    })
    return asked
  }

  it('prints the writes and deletes under its prefix', async () => {
    const map = daemon()
    const put = (key: string, value: string) => map.put(utf8(key), utf8(value))
    for (const key of ['p/gone', 'p/twice']) await put(key, '1')
    const watch = map.watch.bind(map)
    replace(map, 'watch', async function* (...args) {
      for await (const event of watch(...args)) {
        if (String(Buffer.from(event.key)) === 'p/end')
          throw new HearsayError('WATCH_OVERFLOW', 'the end')
        yield event
      }
    })
    const shown = shows('watch p/', {
      code: 1,
      out: lines('+ p/new\t1', '+ p/twice\t2\t(2 concurrent values)', '- p/gone'),
      err: said('watching keys with the prefix p/', END),
    })
    await until('the watch to begin', async () => (await watcherCount(served)) === 1)
    for (const key of ['other', 'p/new']) await put(key, '1')
    await map.put(utf8('p/twice'), utf8('2'), blind(utf8('p/twice')))
    await map.delete(utf8('p/gone'))
    await put('p/end', '1')
    await shown
  })

  it('announces its start once, and prints a line for each change', async () => {
    const entries = [entry('a', sibling('1')), entry('b', sibling('2'), sibling('3'))]
    const asked = sends([
      CAUGHT_UP,
      ...entries.map((one) => ({ key: one.key, entry: one })),
      CAUGHT_UP,
      GONE,
    ])
    await shows('watch', {
      code: 1,
      out: lines('+ a\t1', '+ b\t2\t(2 concurrent values)', '- gone'),
      err: said('watching all keys', END),
    })
    assert.deepEqual(asked, ['"" after now'])
  })

  it('prints checkpoint lines with --checkpoints, as text or JSON', async () => {
    const events: WatchEvent[] = [
      CAUGHT_UP,
      GONE,
      { ...CAUGHT_UP, notice: 'checkpoint', order: 'catching-up' },
    ]
    sends(events)
    assert.equal((await type('watch --checkpoints')).out, lines('- gone', '= catching-up'))
    sends(events)
    assert.match(
      (await type('watch --checkpoints --json')).out,
      /^.*"gone".*\n.*"notice":"checkpoint","order":"catching-up"}\n$/,
    )
  })

  it('warns if the daemon is syncing, and if an unknown cursor makes it resend all keys', async () => {
    replace(daemon(), 'completeness', () => ({ state: 'syncing' }))
    const asked = sends([CAUGHT_UP, ANEW, CAUGHT_UP])
    const watching = 'watching keys with the prefix g'
    const anew = 'the daemon does not know where this watch was; printing keys with the prefix g'
    await shows('watch g --after c0', {
      code: 1,
      err: said(SYNCING, watching, anew, watching, END),
    })
    assert.deepEqual(asked, ['"g" after c0'])
  })

  it('prints a delete for a key that a crash has rolled back', async () => {
    const shown = { key: utf8('gone'), entry: entry('gone', sibling('1')) }
    sends([CAUGHT_UP, shown], [ANEW, CAUGHT_UP])
    assert.equal((await type('watch')).out, lines('+ gone\t1', '- gone'))
    sends([CAUGHT_UP, shown], [ANEW, CAUGHT_UP])
    const { out } = await type('watch --json')
    assert.equal(out.split('\n')[1], '{"key":"gone","siblings":[],"cursor":"c1"}')
  })

  it('marks the end of the replayed changes in JSON output only if --after is given', async () => {
    const change = '{"key":"gone","siblings":[],"cursor":"c2"}'
    const notice = '{"key":"","siblings":[],"cursor":"c1","notice":"caught-up"}'
    sends([CAUGHT_UP, GONE])
    assert.equal((await type('watch --json')).out, lines(change))
    sends([CAUGHT_UP, GONE])
    assert.equal((await type('watch --json --after c0')).out, lines(notice, change))
  })

  it('reports that the daemon has stopped, and that it is back', async () => {
    sends([CAUGHT_UP], [CAUGHT_UP])
    await shows('watch --timeout 5m', {
      code: 1,
      err: said(
        'watching all keys',
        'the daemon has stopped; waiting 5m for it to return',
        'the daemon is back, and the watch continues; no change is missing',
        END,
      ),
    })
  })
})
