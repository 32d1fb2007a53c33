/** How an import sends its keys, and how it counts them when something fails. */
import assert from 'node:assert/strict'
import { ImportRun } from '../../../src/import/import-run.ts'
import { BadLine } from '../../../src/import/file-key.ts'
import type { FileKey } from '../../../src/import/file-key.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { HearsayError } from '../../../src/errors.ts'
import { utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { useFileCommands } from '../../harness/file-commands.ts'

/** The daemon refuses this key. */
const EMPTY = ''
/** A place in a file where the reader waits for the first answer of the daemon. */
const PAUSE = 'pause'

function at(line: number, key: string, values = ['v']): FileKey {
  return {
    line,
    key: { key: utf8(key), siblings: values.map((value) => ({ value: utf8(value) })) },
  }
}

/** A line of a set. */
function setAt(
  line: number,
  key: string,
  members: string[],
  more: Partial<FileKey['key']> = {},
): FileKey {
  const parts = members.map((member) => ({ member: utf8(member) }))
  return { line, key: { ...at(line, key, ['']).key, kind: 'set', parts, ...more } }
}

const OPTIONS = { lines: true, existing: 'replace' } as const

describeEachMap('an import', (served) => {
  const { disk, map, replace } = useFileCommands(served)

  function run(...file: (FileKey | Error | typeof PAUSE)[]): Promise<number> {
    let onAnswer: () => void
    const answered = new Promise<void>((resolve) => (onAnswer = resolve))
    async function* keys(): AsyncGenerator<FileKey> {
      for (const one of file) {
        if (one instanceof Error) throw one
        if (one === PAUSE) await answered
        else yield one
      }
    }
    return new ImportRun(served.client, 'file', OPTIONS).run(keys(), () => onAnswer())
  }

  it('restores all siblings (concurrent values) of a key, and preserves which sibling wins', async () => {
    const written = await run(
      at(1, 'a', ['old']),
      at(2, 'bb'),
      at(3, 'a', ['x', 'y', 'z']),
      at(4, 'b', ['x', 'y']),
    )
    assert.deepEqual({ written, ...map() }, { written: 4, a: 'x|y|z', b: 'x|y', bb: 'v' })
    const siblings = served.map
      .get(utf8('a'))!
      .siblings.toSorted((a, b) => a.dot.counter - b.dot.counter)
    assert.equal(String(Buffer.concat(siblings.map(({ value }) => value))), 'zyx')
  })

  it('counts a key once, even if it takes several lines', async () => {
    const written = await run(setAt(1, 's', ['a', 'b']), setAt(2, 's', ['c'], { continued: true }))
    assert.deepEqual([written, served.map.get(utf8('s'))?.siblings[0]?.size], [1, 3])
  })

  it('adds to a key whose first line is not among those that it reads', async () => {
    await run(setAt(1, 's', ['a', 'b']))
    await run(setAt(2, 's', ['c'], { continued: true }))
    assert.equal(served.map.get(utf8('s'))?.siblings[0]?.size, 3)
  })

  it('writes nothing of a key whose later line is bad, and resumes at its first line', async () => {
    await assert.rejects(
      run(at(1, 'a'), setAt(2, 's', ['a'], { size: 2 }), new BadLine(3, 'cut')),
      {
        message: /^file:3: cut; imported before this line: 1 key\. .* --from-line 2$/,
      },
    )
    assert.deepEqual(map(), { a: 'v' })
    await assert.rejects(run(setAt(2, 's', ['a'], { size: 1 }), new BadLine(3, 'cut')), {
      message: /^file:3: cut; imported before this line: 1 key\. .* --from-line 3$/,
    })
  })

  it('reports the first failed line, and how many keys from later lines were imported anyway', async () => {
    await assert.rejects(
      run(
        at(1, 'a'),
        setAt(2, EMPTY, ['a', 'b']),
        at(3, 'c'),
        at(4, EMPTY),
        new BadLine(5, 'nonsense'),
      ),
      {
        code: 'EMPTY_KEY',
        message:
          /^file:2: .*; imported before this line: 1 key, and 1 key after it, which had been sent already\. .* --from-line 2$/,
      },
    )
  })

  for (const [code, advice] of [
    ['KEY_TOO_LARGE', 'correct the line and import'],
    ['MEMORY_FULL', 'make room in the memory of the daemon and import'],
    ['OVERLOADED', 'wait until the daemon is less busy and import'],
    ['STOPPING', 'start the daemon and import'],
    ['STORE_FAILED', 'check the disk of the daemon and import'],
    ['DAEMON_FAILED', 'import'],
  ] as const) {
    it(`says how to resume after the error ${code}`, async () => {
      replace(served.map, 'writeBlock', () => Promise.reject(new HearsayError(code, 'refused')))
      const message = RegExp(`\\. To resume, ${advice} again with --from-line 7$`)
      await assert.rejects(run(at(7, 'a')), { code, message })
    })
  }

  it('leaves a key as it was if the daemon refuses one of its parts', async () => {
    await run(at(1, 's', ['old']))
    await assert.rejects(run(setAt(1, 's', ['a', 'm'.repeat(2000)])), { code: 'KEY_TOO_LARGE' })
    assert.deepEqual(map(), { s: 'old' })
  })

  it('stops reading and writing once the daemon rejects a key', async () => {
    await assert.rejects(run(at(1, EMPTY), PAUSE, at(2, 'a'), new Error('it reads on')), {
      code: 'EMPTY_KEY',
    })
    assert.deepEqual(map(), {})
  })

  it('reports its progress when reading the file fails', async () => {
    await assert.rejects(run(at(1, 'a'), PAUSE, new HearsayError('BAD_IMPORT_LINE', 'damaged')), {
      code: 'BAD_IMPORT_LINE',
      message: 'file: damaged; imported until then: 1 key',
    })
    await assert.rejects(
      run(at(1, 'a'), PAUSE, Object.assign(new Error('i/o error'), { code: 'EIO' })),
      { code: 'BAD_REQUEST', message: 'file: i/o error; imported until then: 1 key' },
    )
  })

  it('does not report an internal error or an unreachable daemon as an error in the file', async () => {
    const defect = new TypeError('a defect')
    await assert.rejects(run(defect), defect)
    const alone = new ImportRun(
      new ControlClient({ socketPath: disk.at('nobody') }),
      'file',
      OPTIONS,
    )
    await assert.rejects(
      alone.run([], () => {}),
      { code: 'NO_DAEMON', message: /^(?!.*imported)/ },
    )
  })
})
