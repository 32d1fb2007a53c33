/** A command writes an output file atomically, also through a symlink. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  closeSync,
  constants,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { writeOutputFile } from '../../../src/cli/output/output-file.ts'
import { HearsayError } from '../../../src/errors.ts'
import { expectSignalsReleased, hangUp } from '../../harness/hang-up.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'

describe('an output file', () => {
  const disk = useWatchedDisk()
  expectSignalsReleased()
  const content = (name = 'out'): string => readFileSync(disk.at(name), 'utf8')
  const write = (halfway = (): void => {}): Promise<void> =>
    writeOutputFile(disk.at('out'), async (append) => {
      await append('ne')
      halfway()
      await append('w')
    })

  it('is renamed into place after it is complete and synced, with mode 600', async () => {
    await write(() => assert.deepEqual(disk.names(), ['out.part']))
    assert.deepEqual([disk.names(), content(), disk.mode('out')], [['out'], 'new', '600'])
    assert.deepEqual(disk.steps(/^(sync|rename)/), ['sync out.part', 'rename out.part', 'sync .'])
  })

  it('is written into a directory that its user cannot read', async () => {
    disk.fail(/^open \.$/, 'EACCES')
    await write()
    assert.equal(content(), 'new')
  })

  for (const step of ['stat', 'appendFile', 'sync']) {
    it(`keeps its old contents if ${step}() fails with EIO`, async () => {
      writeFileSync(disk.at('out'), 'old')
      disk.fail(new RegExp(`^${step} `), 'EIO')
      await assert.rejects(write(), {
        code: 'BAD_REQUEST',
        message: `${disk.at('out')}: i/o error`,
      })
      assert.deepEqual([disk.names(), content()], [['out'], 'old'])
    })
  }

  it("is removed when the command is interrupted, without masking the command's error", async () => {
    const error = new HearsayError('STOPPING', 'the daemon stops')
    const interrupt = (): void => {
      hangUp()
      assert.deepEqual(disk.names(), [])
      throw error
    }
    await assert.rejects(write(interrupt), error)
  })

  it('is written through a symlink, also a dangling one', async () => {
    for (const target of ['relative', 'relative', disk.at('absolute')]) {
      symlinkSync(target, disk.at('out'))
      await write()
      rmSync(disk.at('out'))
    }
    assert.deepEqual(disk.steps(/^rename/), [
      'rename relative.part',
      'rename relative.part',
      'rename absolute.part',
    ])
    assert.deepEqual(disk.names().map(content), ['new', 'new'])
  })

  it('is never the unfinished file of a second command', async () => {
    let [second, finishSecond] = [Promise.resolve(), (): void => {}]
    const first = writeOutputFile(disk.at('out'), () => {
      return new Promise<void>((finishFirst) => {
        second = writeOutputFile(disk.at('out'), async (append) => {
          await append('sec')
          await new Promise<void>((resolve) => ((finishSecond = resolve), finishFirst()))
          await append('ond')
        })
      })
    })
    await assert.rejects(first, /another command has begun to write it/)
    assert.deepEqual(disk.names(), ['out.part'])
    finishSecond()
    await second
    assert.equal(content(), 'second')
  })

  it('may be a pipe', async () => {
    execFileSync('mkfifo', [disk.at('out')])
    const reader = openSync(disk.at('out'), constants.O_RDONLY | constants.O_NONBLOCK)
    try {
      await write()
      assert.equal(readFileSync(reader, 'utf8'), 'new')
    } finally {
      closeSync(reader)
    }
  })

  it('may not be a directory', async () => {
    mkdirSync(disk.at('out'))
    await assert.rejects(write(), {
      code: 'BAD_REQUEST',
      message: `${disk.at('out')}: is a directory`,
    })
  })

  it('does not inherit the mode or the symlink target of a leftover temporary file', async () => {
    writeFileSync(disk.at('public'), 'old', { mode: 0o644 })
    symlinkSync('public', disk.at('out.part'))
    await write()
    assert.deepEqual([content(), disk.mode('out'), content('public')], ['new', '600', 'old'])
  })
})
