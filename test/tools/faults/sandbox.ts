/**
 * Where planted code runs. A fault can remove any guard, also the one before a file is deleted or a port is opened. So the
 * code sees the disk read-only, and has its own `/tmp`, devices, loopback and processes.
 */
import { chmodSync, mkdtempSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/test-daemon.ts'

/** Makes the `/tmp` of one sandbox, beside `build`. It is no tmpfs, because a daemon keeps no value file on one. */
export function makeTmpDir(build: string): string {
  const dir = mkdtempSync(`${build}-tmp-`)
  chmodSync(dir, 0o1777)
  return dir
}

/** The arguments of `bwrap` that run a script of `build`, which appears as `dist` of the project. */
export function sandboxed(
  build: string,
  tmpDir: string,
  script: string,
  bind = '--ro-bind',
): string[] {
  const dist = path.join(PROJECT_ROOT, 'dist')
  return [
    ['--ro-bind', '/', '/', '--dev', '/dev', '--proc', '/proc'],
    ['--bind', tmpDir, '/tmp', '--tmpfs', '/run', '--setenv', 'TMPDIR', '/tmp'],
    ['--dir', '/tmp/home', '--setenv', 'HOME', '/tmp/home'],
    // Node and the checkout may be below the real `/tmp`.
    ['--ro-bind', process.execPath, process.execPath],
    ['--ro-bind', PROJECT_ROOT, PROJECT_ROOT, bind, build, dist, '--chdir', PROJECT_ROOT],
    ['--unshare-net', '--unshare-pid', '--die-with-parent'],
    [process.execPath, path.join(dist, script)],
  ].flat()
}
