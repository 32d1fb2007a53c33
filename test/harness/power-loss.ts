/**
 * What a power loss would leave of a directory: only synced data is certain.
 *
 * A model of the directory is built from the system calls that changed it, as strace saw them. In a file, everything that
 * was written before its last completed fdatasync or fsync is certain. Each later page may have reached the disk or not,
 * also a later one without an earlier one. Names change in the order of their directory. The changes up to its last fsync
 * are certain, and of the later ones any number of the first. (File systems promise more: on ext4 and XFS a synced file is
 * found under its name.) A sync that strace only pretended does not count.
 *
 * Before anything is lost, the model must be exactly equal to the disk. Otherwise the effect of an unknown call would be
 * taken for synced.
 */
import assert from 'node:assert/strict'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import type { Seeded } from './seeded.ts'
import { isBeingWritten, resultOf, straceBytes, straceCalls } from './strace.ts'
import type { Call } from './strace.ts'
import { until } from './waits.ts'

const PAGE_BYTES = 4096
const ERROR_CHARACTERS_MAX = 100
const PRINTED_BYTES_MAX = 17 * 1024 * 1024
/** Calls that change the model, and some that it does not know and must not miss. */
const TRACED =
  'open,openat,creat,write,pwrite64,ftruncate,rename,renameat,renameat2,unlink,unlinkat,rmdir,mkdir,mkdirat,fsync,fdatasync,' +
  'pwritev,pwritev2,truncate,fallocate,link,linkat,symlink,symlinkat,copy_file_range'

/** Written before a program whose writes may be lost; `file` gets the trace. */
export function traced(file: string, careless = false): string[] {
  const inject = careless ? ['-e', 'inject=fdatasync:retval=0'] : []
  const print = ['-y', '-s', String(PRINTED_BYTES_MAX), '-e', `trace=${TRACED}`, '-o', file]
  return ['strace', '-D', '-f', '--seccomp-bpf', ...print, ...inject]
}

/** Changes in the order in which they were made. The first `synced` of them are certain. */
interface Changes<Change> {
  list: { change: Change; end: number }[]
  synced: number
}

interface FileNode {
  kind: 'file'
  before: Buffer
  changes: Changes<{ at: number; bytes: Buffer } | { length: number }>
}

type Names = Map<string, Node>

interface DirectoryNode {
  kind: 'directory'
  before: Names
  now: Names
  changes: Changes<(names: Names) => void>
}

type Node = FileNode | DirectoryNode

interface OpenFile {
  node: FileNode
  append: boolean
  position: number
}

export interface Loss {
  /** Changes of contents, and of names, that were not synced. */
  writes: number
  names: number
}

export class PowerLoss {
  readonly #path: string
  readonly #root: DirectoryNode
  readonly #open = new Map<string, OpenFile>()
  /** Of the traces so far: calls are ordered by line. */
  #lines = 0
  /**
   * Calls during which the process was killed. They may have been executed or not, so the model does not know what is on
   * disk.
   */
  #unsure = false

  /** Everything that is there now counts as synced. */
  constructor(directory: string) {
    this.#path = directory
    this.#root = existsSync(directory) ? readDirectory(directory) : emptyDirectory()
  }

  /** Takes the trace of a process that has ended, after those that were taken before. */
  take(trace: string): void {
    const before = this.#lines
    const calls = [...straceCalls(trace)]
    const lastOfThreads = new Map(calls.map((call) => [call.thread, call]))
    for (const call of calls) {
      // If the kill comes while strace reads a result, it prints any number, such as
      // `-1 (errno 18446744073709551615)` for a complete write. Such a call counts as unfinished.
      const isInDoubt = lastOfThreads.get(call.thread) === call && !hasCredibleResult(call)
      const end = isInDoubt ? Infinity : before + call.end
      this.#take({ ...call, begin: before + call.begin, end })
    }
    this.#lines += trace.split('\n').length
    this.#open.clear()
  }

  /** What differs between model and disk. */
  differences(): string[] {
    if (this.#unsure) return []
    if (!existsSync(this.#path)) return [...this.#root.now.keys()]
    return compare(this.#root, this.#path)
  }

  /** Replaces the directory by what the power loss may have left of it. */
  lose(random: Seeded): Loss {
    const loss: Loss = { writes: 0, names: 0 }
    rmSync(this.#path, { recursive: true, force: true })
    leave(this.#root, this.#path, random, loss)
    return loss
  }

  /** `take` and `lose` for a killed process, once strace has written all of its trace file. */
  async loseAfter(trace: string, random: Seeded): Promise<Loss> {
    await until('strace to have written all', () => !isBeingWritten(trace))
    if (existsSync(trace)) this.take(readFileSync(trace, 'latin1'))
    assert.deepEqual(this.differences(), [], 'the model of the disk is not what is on the disk')
    return this.lose(random)
  }

  #take(call: Call): void {
    if (!call.text.includes(this.#path)) return
    const result = resultOf(call)
    if (result === undefined ? this.#mustFail(call) : result < 0) return
    if (result === undefined && !call.name.endsWith('sync')) this.#unsure = true
    switch (call.name) {
      case 'open':
      case 'openat':
        return this.#openFile(call, String(result))
      case 'write':
      case 'pwrite64':
        return this.#write(call)
      case 'ftruncate':
        return this.#truncate(call)
      case 'fsync':
      case 'fdatasync':
        return this.#sync(call)
      case 'rename':
      case 'renameat':
      case 'renameat2':
        return this.#move(call)
      case 'unlink':
      case 'unlinkat':
      case 'rmdir':
        return this.#remove(call)
      case 'mkdir':
      case 'mkdirat':
        return this.#makeDirectory(call)
      default:
        assert.fail(`the model of a disk does not know ${call.name}(${call.text.slice(0, 200)}`)
    }
  }

  /** Whether an unfinished call can only end in ENOENT, as the first step of a recursive mkdir may. */
  #mustFail(call: Call): boolean {
    const [at] = call.name.includes('write') ? [] : this.#paths(call)
    if (at === undefined || at === '') return false
    const creates = call.name.startsWith('mkdir') || call.text.includes('O_CREAT')
    const needed = creates ? path.dirname(at) : at
    return needed !== '.' && this.#find(needed) === undefined
  }

  #openFile(call: Call, fd: string): void {
    const [, file, flags = ''] = /"((?:[^"\\]|\\.)*)", ([A-Z_|0-9]+)/.exec(call.text) ?? []
    const at = this.#within(file)
    if (at === undefined || !/O_(?:WRONLY|RDWR)/.test(flags)) return
    const [directory, name] = this.#place(at)
    let node = directory.now.get(name)
    if (node === undefined) {
      const made: FileNode = { kind: 'file', before: Buffer.alloc(0), changes: noChanges() }
      this.#rename(directory, call, (names) => names.set(name, made))
      node = made
    }
    assert.equal(node.kind, 'file', call.text)
    if (flags.includes('O_TRUNC')) {
      node.changes.list.push({ change: { length: 0 }, end: call.end })
    }
    this.#open.set(fd, { node, append: flags.includes('O_APPEND'), position: 0 })
  }

  #write(call: Call): void {
    const [, fd = '', file] = /^(\d+)<([^>]*)>/.exec(call.text) ?? []
    if (this.#within(file) === undefined) return
    // Nothing after the bytes has a quotation mark; they may be too many for a pattern.
    const [start, end] = [call.text.indexOf('"') + 1, call.text.lastIndexOf('"')]
    const [, cut, offset] = /^"(\.\.\.)?, \d+(?:, (\d+))?/.exec(call.text.slice(end)) ?? []
    assert.equal(cut, undefined, 'strace printed a part only')
    const open = this.#open.get(fd)
    assert.ok(open !== undefined, call.text.slice(0, 200))
    const written = straceBytes(call.text.slice(start, end)).subarray(0, resultOf(call))
    const position = open.append ? lengthOf(open.node) : open.position
    const at = offset === undefined ? position : Number(offset)
    open.node.changes.list.push({ change: { at, bytes: written }, end: call.end })
    if (offset === undefined) open.position = at + written.length
  }

  #truncate(call: Call): void {
    const [, fd = '', length] = /^(\d+)<[^>]*>, (\d+)/.exec(call.text) ?? []
    const change = { length: Number(length) }
    this.#open.get(fd)?.node.changes.list.push({ change, end: call.end })
  }

  #sync(call: Call): void {
    if (resultOf(call) === undefined || call.text.includes('(INJECTED)')) return
    const [, fd = '', file] = /^(\d+)<([^>]*)>/.exec(call.text) ?? []
    const at = this.#within(file)
    if (at === undefined) return
    const node = at === '' ? this.#root : this.#find(at)
    const synced = node?.kind === 'directory' ? node : this.#open.get(fd)?.node
    assert.ok(synced !== undefined, call.text)
    const { changes } = synced
    // A change that was in progress when the sync began is not covered.
    const later = changes.list.findIndex(({ end }) => end > call.begin)
    changes.synced = Math.max(changes.synced, later < 0 ? changes.list.length : later)
  }

  #move(call: Call): void {
    const [from, to] = this.#paths(call)
    const [directory, name] = this.#place(from!)
    const [target, newName] = this.#place(to!)
    // `assert.equal` would diff two trees of file contents byte by byte, in quadratic memory.
    assert.ok(directory === target, `a name moved to another directory: ${call.text}`)
    const node = directory.now.get(name)
    assert.ok(node !== undefined, call.text)
    this.#rename(directory, call, (names) => {
      names.delete(name)
      names.set(newName, node)
    })
  }

  #remove(call: Call): void {
    const [directory, name] = this.#place(this.#paths(call)[0]!)
    this.#rename(directory, call, (names) => names.delete(name))
  }

  #makeDirectory(call: Call): void {
    const [at] = this.#paths(call)
    if (at === undefined || at === '') return
    const [directory, name] = this.#place(at)
    // Killed before it was told that there is one.
    if (directory.now.has(name)) return
    const made = emptyDirectory()
    this.#rename(directory, call, (names) => names.set(name, made))
  }

  #rename(directory: DirectoryNode, call: Call, change: (names: Names) => void): void {
    change(directory.now)
    directory.changes.list.push({ change, end: call.end })
  }

  /** Path below the directory, '' for itself; undefined for other places. */
  #within(file: string | undefined): string | undefined {
    if (file === this.#path) return ''
    return file?.startsWith(`${this.#path}/`) === true
      ? file.slice(this.#path.length + 1)
      : undefined
  }

  #paths(call: Call): string[] {
    const found = [...call.text.matchAll(/"((?:[^"\\]|\\.)*)"/g)]
    return found.map(([, file]) => this.#within(file)).filter((at) => at !== undefined)
  }

  #find(at: string): Node | undefined {
    let node: Node | undefined = this.#root
    for (const name of at.split('/'))
      node = node?.kind === 'directory' ? node.now.get(name) : undefined
    return node
  }

  #place(at: string): [directory: DirectoryNode, name: string] {
    const parent = path.dirname(at)
    const directory = parent === '.' ? this.#root : this.#find(parent)
    assert.ok(directory?.kind === 'directory', at)
    return [directory, path.basename(at)]
  }
}

/** Whether a call reports full success, or an error that has a name. */
function hasCredibleResult(call: Call): boolean {
  if (/= -1 E[A-Z]+ \([^"]*\)$/.test(call.text.slice(-ERROR_CHARACTERS_MAX))) return true
  if (call.name.startsWith('open')) return call.text.endsWith('>')
  if (!call.name.includes('write')) return resultOf(call) === 0
  const [, length] = /^"(?:\.\.\.)?, (\d+)/.exec(call.text.slice(call.text.lastIndexOf('"'))) ?? []
  return resultOf(call) === Number(length)
}

function noChanges<Change>(): Changes<Change> {
  return { list: [], synced: 0 }
}

function emptyDirectory(): DirectoryNode {
  return { kind: 'directory', before: new Map(), now: new Map(), changes: noChanges() }
}

function readDirectory(at: string): DirectoryNode {
  const names: Names = new Map()
  for (const name of readdirSync(at)) {
    const file = path.join(at, name)
    if (statSync(file).isDirectory()) names.set(name, readDirectory(file))
    else names.set(name, { kind: 'file', before: readFileSync(file), changes: noChanges() })
  }
  return { kind: 'directory', before: names, now: new Map(names), changes: noChanges() }
}

function lengthOf({ before, changes }: FileNode): number {
  return changes.list.reduce(
    (length, { change }) =>
      'length' in change ? change.length : Math.max(length, change.at + change.bytes.length),
    before.length,
  )
}

/** The contents after those changes for which `keep` returns true, decided for each byte. */
function contentsAfter(file: FileNode, keep: (index: number, page: number) => boolean): Buffer {
  const longest = Math.max(
    file.before.length,
    ...file.changes.list.map(({ change }) =>
      'length' in change ? change.length : change.at + change.bytes.length,
    ),
  )
  const bytes = Buffer.alloc(longest)
  file.before.copy(bytes)
  let length = file.before.length
  for (const [index, { change }] of file.changes.list.entries()) {
    if ('length' in change) {
      if (!keep(index, 0)) continue
      length = change.length
      bytes.fill(0, length)
      continue
    }
    let from = change.at
    const end = change.at + change.bytes.length
    while (from < end) {
      const to = Math.min(end, (Math.floor(from / PAGE_BYTES) + 1) * PAGE_BYTES)
      if (keep(index, Math.floor(from / PAGE_BYTES))) {
        change.bytes.copy(bytes, from, from - change.at, to - change.at)
        length = Math.max(length, to)
      }
      from = to
    }
  }
  return bytes.subarray(0, length)
}

function compare(node: Node, at: string): string[] {
  if (node.kind === 'file') {
    return contentsAfter(node, () => true).equals(readFileSync(at)) ? [] : [`${at} differs`]
  }
  const [expected, found] = [[...node.now.keys()].sort(), readdirSync(at).sort()]
  if (expected.join() !== found.join()) return [`${at} has ${found.join()}, not ${expected.join()}`]
  return expected.flatMap((name) => compare(node.now.get(name)!, path.join(at, name)))
}

/** How much of the unsynced data is still lost: all of it, none, or some. */
const LOSSES = ['all', 'some', 'some', 'none'] as const

function leave(node: Node, at: string, random: Seeded, loss: Loss): void {
  const kind = random.pick(LOSSES)
  const { list, synced } = node.changes
  const rest = list.length - synced
  if (node.kind === 'directory') {
    const kept = synced + (kind === 'all' ? 0 : kind === 'none' ? rest : random.int(0, rest))
    loss.names += list.length - kept
    const names = new Map(node.before)
    for (const { change } of node.changes.list.slice(0, kept)) change(names)
    mkdirSync(at, { mode: 0o700 })
    for (const [name, inner] of names) leave(inner, path.join(at, name), random, loss)
    return
  }
  const share = kind === 'all' ? 0 : kind === 'none' ? 1 : random.float()
  const bytes = contentsAfter(node, (index) => {
    if (index < synced || random.chance(share)) return true
    loss.writes++
    return false
  })
  writeFileSync(at, bytes, { mode: 0o600 })
}
