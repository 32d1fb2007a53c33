/**
 * Where planted code runs. A fault can remove any guard, also the one before a file is deleted or a port is opened. So the
 * code sees the disk read-only, and has its own `/tmp`, devices, loopback and processes, which all end with it.
 */
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/test-daemon.ts'

/** The arguments of `bwrap` that run a script of `build`, which appears as `dist` of the project. */
export function sandboxed(build: string, script: string, bind = '--ro-bind'): string[] {
  const dist = path.join(PROJECT_ROOT, 'dist')
  return [
    ['--ro-bind', '/', '/', '--dev', '/dev', '--proc', '/proc'],
    ['--perms', '1777', '--tmpfs', '/tmp', '--tmpfs', '/run', '--setenv', 'TMPDIR', '/tmp'],
    ['--dir', '/tmp/home', '--setenv', 'HOME', '/tmp/home'],
    // Node and the checkout may be below the real `/tmp`.
    ['--ro-bind', process.execPath, process.execPath],
    ['--ro-bind', PROJECT_ROOT, PROJECT_ROOT, bind, build, dist, '--chdir', PROJECT_ROOT],
    ['--unshare-net', '--unshare-pid', '--die-with-parent'],
    [process.execPath, path.join(dist, script)],
  ].flat()
}
