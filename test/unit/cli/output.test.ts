/** The output streams of a command: buffered lines, closed pipes, colours and tables. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { exitOnBrokenPipe, LineWriter, styleFor } from '../../../src/terminal/output.ts'
import { replacements } from '../../harness/replacements.ts'
import type { ReplaceTyped } from '../../harness/replacements.ts'
import { formatTable } from '../../../src/terminal/table.ts'

/** Mocha reports a test before `afterEach`, so it needs its streams back earlier. */
function withReplacements(
  test: (replace: ReplaceTyped) => Promise<void> | void,
): () => Promise<void> {
  return async () => {
    const { replace, restore } = replacements()
    try {
      await test(replace)
    } finally {
      restore()
    }
  }
}

describe('output', () => {
  it(
    'buffers lines into writes of 64 KiB',
    withReplacements(async (replace) => {
      const sizes: number[] = []
      replace(process.stdout, 'write', (text: string | Uint8Array) => sizes.push(text.length) > 0)
      const writer = new LineWriter()
      for (let i = 0; i < 130; i++) await writer.write('x'.repeat(1023))
      await writer.flush()
      await writer.flush()
      assert.deepEqual(sizes, [65_536, 65_536, 2048])
    }),
  )

  it(
    'exits silently if a pipe is closed, but not if the disk is full',
    withReplacements((replace) => {
      const codes: unknown[] = []
      const error = (code: string) => Object.assign(new Error(code), { code })
      replace(process, 'exit', (code) => codes.push(code ?? 'unchanged') as never)
      for (const name of ['stdout', 'stderr'] as const) {
        replace<Record<typeof name, NodeJS.WritableStream>, typeof name>(
          process,
          name,
          new PassThrough(),
        )
      }
      exitOnBrokenPipe()
      process.stdout.emit('error', error('EPIPE'))
      process.stderr.emit('error', error('EPIPE'))
      assert.throws(() => process.stdout.emit('error', error('ENOSPC')), /ENOSPC/)
      assert.deepEqual(codes, [0, 'unchanged'])
    }),
  )

  it(
    'is coloured only on a terminal that supports colours',
    withReplacements((replace) => {
      // Node itself gives no colours if the output of the tests is a pipe.
      replace(process, 'env', { FORCE_COLOR: '1' })
      const red = (isTTY: boolean, colours: boolean) =>
        styleFor({ isTTY, hasColors: () => colours } as NodeJS.WriteStream)('red', 'x')
      assert.deepEqual(
        [red(true, true), red(true, false), red(false, true)],
        ['\x1b[31mx\x1b[39m', 'x', 'x'],
      )
    }),
  )

  it('aligns columns to their widest cell, without spaces at the end of a line', () => {
    const rows = [
      ['a', 'long', 'x'],
      ['wider', 'b', ''],
      ['c', 'd', 'last'],
    ]
    assert.deepEqual(formatTable(rows, '> '), [
      '> a      long  x',
      '> wider  b',
      '> c      d     last',
    ])
  })

  it('aligns wide characters, emoji and combining marks', () => {
    const names = ['東京', '🌳', 'e\u0301', 'abcde']
    assert.deepEqual(formatTable(names.map((name) => [name, '|'])), [
      '東京   |',
      '🌳     |',
      'e\u0301      |',
      'abcde  |',
    ])
  })
})
