/** The files of the journal: which there are, and what their headers say. */
import { accessSync, constants, readdirSync, statSync } from 'node:fs'
import path from 'node:path'

const RUNTIME_ROOT = '/run/log/journal'
const PERSISTENT_ROOT = '/var/log/journal'

export interface Layout {
  /** Changes with each rotation, vacuum, flush and mount. */
  fingerprint: string
  /** By device and inode, which a rotation keeps: the path. */
  files: Map<string, string>
  /** Whether this user lacks the right to read a file. */
  hasHiddenFiles: boolean
}

/** `namespace` is the value of journalctl's option. */
export function readLayout(namespace: string | undefined): Layout {
  const layout: Layout = { fingerprint: '', files: new Map(), hasHiddenFiles: false }
  const attempt = <T>(read: () => T): T | undefined => {
    try {
      return read()
    } catch (error) {
      layout.hasHiddenFiles ||= (error as NodeJS.ErrnoException).code === 'EACCES'
      return undefined
    }
  }
  const list = (dir: string): string[] =>
    (attempt(() => readdirSync(dir)) ?? []).map((name) => path.join(dir, name))
  const isOurs = (dir: string): boolean =>
    /^[*+]/.test(namespace ?? '') ||
    /^\w{32}(?:\.(.*))?$/.exec(path.basename(dir))?.[1] === namespace
  for (const dir of [RUNTIME_ROOT, PERSISTENT_ROOT].flatMap(list)) {
    if (!/^\w{32}/.test(path.basename(dir)) || !isOurs(dir)) continue
    layout.fingerprint += `${attempt(() => statSync(dir).mtimeMs)}\n`
    for (const file of list(dir).filter((name) => /\.journal~?$/.test(name))) {
      const stats = attempt(() => statSync(file))
      if (stats === undefined) continue
      attempt(() => accessSync(file, constants.R_OK))
      layout.files.set(`${stats.dev}:${stats.ino}`, file)
      layout.fingerprint += `${stats.ino} ${file}\n`
    }
  }
  return layout
}

/** Whether a file has appeared that journald has not just begun, so that it may hold old entries. */
export function hasReturnedFiles(before: Layout, now: Layout): boolean {
  const folders = new Set([...before.files.values()].map((file) => path.dirname(file)))
  return [...now.files].some(
    ([id, file]) =>
      !before.files.has(id) &&
      (path.basename(file).includes('@') || !folders.has(path.dirname(file))),
  )
}

/** A header counts the entries of its file even if they are damaged. */
export interface FileHeader {
  path: string
  /** The boot of the last entry. Before systemd 254 it is the last boot that has opened the file. */
  boot: string
  series: string
  headNumber: number
  tailNumber: number
  headRealtime: number
  tailRealtime: number
  tailMonotonic: number
}

/** Reads the output of `journalctl --header`. Files without entries are left out. */
export function parseHeaders(output: string): FileHeader[] {
  return output.split(/^(?=File path: )/im).flatMap((text) => {
    const field = (name: string): string => new RegExp(`^${name}: (.*)`, 'im').exec(text)?.[1] ?? ''
    const hex = (name: string): number =>
      Number.parseInt(/\((\w+)\)$/.exec(field(name))?.[1] ?? '0', 16)
    const header = {
      path: field('File path'),
      boot: field('Boot ID'),
      series: field('Sequential number ID'),
      headNumber: hex('Head sequential number'),
      tailNumber: hex('Tail sequential number'),
      headRealtime: hex('Head realtime timestamp'),
      tailRealtime: hex('Tail realtime timestamp'),
      tailMonotonic: hex('Tail monotonic timestamp'),
    }
    return header.headNumber > 0 ? [header] : []
  })
}

/** While journald copies /run to /var, the journal has entries twice. */
export function isFlushing(headers: readonly FileHeader[]): boolean {
  const runtime = headers.filter((file) => file.path.startsWith(RUNTIME_ROOT))
  return headers.some(
    (copy) =>
      !runtime.includes(copy) &&
      runtime.some(
        ({ boot, headNumber, headRealtime, tailRealtime }) =>
          copy.boot === boot &&
          copy.tailNumber + 1 !== headNumber &&
          copy.tailRealtime >= headRealtime &&
          copy.tailRealtime <= tailRealtime,
      ),
  )
}
