/** Which limit follows from the files of control groups. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { cgroupLimit } from '../../src/daemon/memory/cgroup-limit.ts'

describe('the memory limit of control groups', () => {
  let root: string
  beforeEach(() => (root = mkdtempSync(path.join(tmpdir(), 'hearsay-cgroup-'))))
  afterEach(() => rmSync(root, { recursive: true }))

  function write(name: string, text: string): void {
    mkdirSync(path.dirname(path.join(root, name)), { recursive: true })
    writeFileSync(path.join(root, name), `${text}\n`)
  }

  const V1 = 'cache 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 100'
  const cases: [title: string, groups: string, files: Record<string, string>, limit: number][] = [
    ['of a parent', '0::/a/b', { 'a/memory.max': '500', 'a/b/memory.max': 'max' }, 500],
    ['the smallest of all', '0::/a/b', { 'a/memory.max': '500', 'a/b/memory.max': '400' }, 400],
    ['memory.high too', '0::/a/b', { 'a/memory.high': '300', 'a/b/memory.max': '400' }, 300],
    ['of a container', '0::/', { 'memory.max': '500' }, 500],
    ['of version 1', '5:cpu:/\n4:memory:/a\n0::/', { 'memory/a/memory.stat': V1 }, 500],
    ['of version 1 in a container', '4:memory:/docker/a', { 'memory/memory.stat': V1 }, 500],
    ['not that of a sibling', '0::/a', { 'a/memory.max': 'max', 'b/memory.max': '1' }, Infinity],
    ['not that of a namespace that was left', '0::/../a', { 'memory.max': '1' }, Infinity],
  ]
  for (const [title, groups, files, limit] of cases) {
    it(`is ${title}`, () => {
      write('proc/self/cgroup', groups)
      for (const [name, text] of Object.entries(files)) write(`sys/fs/cgroup/${name}`, text)
      assert.equal(cgroupLimit(root), limit)
    })
  }

  it('is none on a system without them', () => assert.equal(cgroupLimit(root), Infinity))
})
