/** How the memory limit is read from the cgroup files. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { cgroupKernelBytes, cgroupLimit } from '../../../src/memory/cgroup-limit.ts'

describe('the cgroup memory limit', () => {
  let root: string
  beforeEach(() => (root = mkdtempSync(path.join(tmpdir(), 'hearsay-cgroup-'))))
  afterEach(() => rmSync(root, { recursive: true }))

  function write(name: string, text: string): void {
    mkdirSync(path.dirname(path.join(root, name)), { recursive: true })
    writeFileSync(path.join(root, name), `${text}\n`)
  }

  const V1 = 'cache 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 100'
  const cases: [title: string, groups: string, files: Record<string, string>, limit: number][] = [
    ['inherited from a parent', '0::/a/b', { 'a/memory.max': '500', 'a/b/memory.max': 'max' }, 500],
    [
      'the smallest in the hierarchy',
      '0::/a/b',
      { 'a/memory.max': '500', 'a/b/memory.max': '400' },
      400,
    ],
    [
      'also read from memory.high',
      '0::/a/b',
      { 'a/memory.high': '300', 'a/b/memory.max': '400' },
      300,
    ],
    ['read from the root cgroup in a container', '0::/', { 'memory.max': '500' }, 500],
    ['read from cgroup v1', '5:cpu:/\n4:memory:/a\n0::/', { 'memory/a/memory.stat': V1 }, 500],
    ['read from cgroup v1 in a container', '4:memory:/docker/a', { 'memory/memory.stat': V1 }, 500],
    [
      'not read from a sibling cgroup',
      '0::/a',
      { 'a/memory.max': 'max', 'b/memory.max': '1' },
      Infinity,
    ],
    [
      'not read from a namespace that the process has left',
      '0::/../a',
      { 'memory.max': '1' },
      Infinity,
    ],
  ]
  for (const [title, groups, files, limit] of cases) {
    it(`is ${title}`, () => {
      write('proc/self/cgroup', groups)
      for (const [name, text] of Object.entries(files)) write(`sys/fs/cgroup/${name}`, text)
      assert.equal(cgroupLimit(root), limit)
    })
  }

  it("also counts the kernel's memory that cannot be reclaimed", () => {
    assert.equal(cgroupKernelBytes(root), 0)
    write('proc/self/cgroup', '0::/a/b')
    const stat = 'anon 9000\nkernel 500\nkernel_stack 70\nsock 8\nslab_reclaimable 100'
    write('sys/fs/cgroup/a/b/memory.stat', stat)
    assert.equal(cgroupKernelBytes(root), 408)
  })

  it('is unlimited on a system without cgroups', () => assert.equal(cgroupLimit(root), Infinity))
})
