/**
 * The file of the socket. It replaces the socket of a dead daemon, never of a live one, and never gives more access than
 * was asked for.
 *
 * The file is created with mode 0700, so that only its owner can connect from the first moment. Then the group is set, and
 * then the mode. A worker thread cannot set the umask, so there the directory must keep others out. A file that is not a socket is never touched.
 */
import { execFile } from 'node:child_process'
import { lstatSync, statSync, unlinkSync, type Stats } from 'node:fs'
import { chmod, chown } from 'node:fs/promises'
import { connect } from 'node:net'
import type { Server } from 'node:net'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { isMainThread } from 'node:worker_threads'
import { HearsayError } from '../errors.ts'

/** Longest path of a socket, bytes: `sun_path` without its final zero. The kernel would silently shorten a longer one. */
export const SOCKET_PATH_BYTES_MAX = process.platform === 'darwin' ? 103 : 107

export interface SocketFile {
  socketPath: string
  /** Permission bits. */
  mode: number
  /** Name or number. If absent, the group of the process. */
  group?: string
  /** It comes from the setting `extraSockets`, so advice must not name the settings of the main socket. */
  isExtra?: boolean
}

/** Only the owner has access. Directories that another thread creates at the same moment stay usable. */
const UMASK = 0o077

const run = promisify(execFile)

/** Throws SOCKET_PATH_TOO_LONG: the kernel would shorten a longer path, and so use another file. */
export function checkSocketPath(path: string, isExtra = false): void {
  const length = Buffer.byteLength(path)
  if (length <= SOCKET_PATH_BYTES_MAX) return
  throw new HearsayError(
    'SOCKET_PATH_TOO_LONG',
    `the socket path is ${length} bytes long, and this system allows ${SOCKET_PATH_BYTES_MAX}: ${path}. ` +
      `Choose a shorter one, for instance below /run or /tmp, ${socketSettingHint(isExtra)}`,
  )
}

function socketSettingHint(isExtra = false): string {
  return isExtra ? 'in extraSockets' : 'with --socket or HEARSAY_SOCKET'
}

/** Listens on a file with the given group and mode. Throws SOCKET_PATH_TOO_LONG, SOCKET_IN_USE, SOCKET_UNUSABLE. */
export async function listenOnSocket(server: Server, file: SocketFile): Promise<void> {
  checkSocketPath(file.socketPath, file.isExtra)
  if (!isMainThread) requirePrivateDirectory(file.socketPath)
  await removeStaleSocket(file)
  await listen(server, file)
  try {
    if (file.group !== undefined) await setGroup(file, file.group)
    await chmod(file.socketPath, file.mode)
  } catch (error) {
    await new Promise((resolve) => server.close(resolve))
    throw error instanceof HearsayError ? error : unusableSocketError(file.socketPath, error)
  }
}

function listen(server: Server, { socketPath: path, isExtra }: SocketFile): Promise<void> {
  return new Promise((resolve, reject) => {
    const failed = (error: NodeJS.ErrnoException): void =>
      reject(
        error.code === 'EADDRINUSE'
          ? socketInUseError(path, isExtra)
          : unusableSocketError(path, error),
      )
    server.once('error', failed)
    // Node binds a unix socket before `listen` returns, so the mask applies to exactly that.
    const umask = isMainThread ? process.umask(UMASK) : undefined
    try {
      server.listen(path, () => {
        server.off('error', failed)
        resolve()
      })
    } finally {
      if (umask !== undefined) process.umask(umask)
    }
  })
}

function requirePrivateDirectory(path: string): void {
  if (!isDirectory(dirname(path)) || (statSync(dirname(path)).mode & UMASK) === 0) return
  throw new HearsayError(
    'SOCKET_UNUSABLE',
    `a daemon in a worker thread cannot create the socket ${path} safely, because other users can enter its directory. ` +
      'Give the directory mode 0700, or start the daemon in the main thread',
  )
}

/** Removes the socket of a dead daemon: one on which nothing listens. */
async function removeStaleSocket({ socketPath: path, isExtra }: SocketFile): Promise<void> {
  const found = statOf(path)
  if (found === undefined) return
  if (!found.isSocket()) {
    throw new HearsayError(
      'SOCKET_UNUSABLE',
      `${path} exists, but is not a socket. Remove it, or choose another path ${socketSettingHint(isExtra)}`,
    )
  }
  const answer = await probe(path)
  if (answer === 'listening') throw socketInUseError(path, isExtra)
  if (answer === 'gone') return
  if (answer !== 'dead') throw unusableSocketError(path, answer)
  // Another daemon may have created a new socket at this path since.
  if (statOf(path)?.ino !== found.ino) return
  try {
    unlinkSync(path)
  } catch (error) {
    throw unusableSocketError(path, error)
  }
}

function statOf(path: string): Stats | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false })
  } catch (error) {
    throw unusableSocketError(path, error)
  }
}

function probe(path: string): Promise<'listening' | 'dead' | 'gone' | Error> {
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve('listening')
    })
    socket.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED') resolve('dead')
      else if (error.code === 'ENOENT') resolve('gone')
      // The queue of connections is full, so a program listens.
      else if (error.code === 'EAGAIN') resolve('listening')
      else resolve(error)
    })
  })
}

async function setGroup({ socketPath: path, isExtra }: SocketFile, group: string): Promise<void> {
  try {
    // Node cannot find a group by its name, and groups are not only in /etc/group.
    if (/^\d+$/.test(group)) await chown(path, -1, Number(group))
    else await run('chgrp', ['--', group, path])
  } catch (cause) {
    // Group= would give the readers the main socket, too.
    const advice = isExtra
      ? 'add the lines for extraSockets from the head of the unit file'
      : 'set Group= in the unit instead, and leave out socket.group'
    throw new HearsayError(
      'SOCKET_UNUSABLE',
      `the socket ${path} cannot be given to the group ${JSON.stringify(group)}: ${(cause as Error).message.trim()}. ` +
        `A daemon may only use groups that its user is in. Under systemd ${advice}`,
      { cause },
    )
  }
}

function socketInUseError(path: string, isExtra?: boolean): HearsayError {
  return new HearsayError(
    'SOCKET_IN_USE',
    `another daemon listens on ${path}. Stop it, or choose another path ${socketSettingHint(isExtra)}`,
  )
}

function unusableSocketError(path: string, cause: unknown): HearsayError {
  const { code, message } = cause as NodeJS.ErrnoException
  const refused = code === 'EACCES' || code === 'EPERM'
  // Node also says EACCES if the directory does not exist.
  const reason = !isDirectory(dirname(path))
    ? 'its directory does not exist'
    : refused
      ? 'no permission; it may belong to another user'
      : code === 'EROFS'
        ? 'its file system is read-only; name another place with --socket'
        : message
  return new HearsayError('SOCKET_UNUSABLE', `the socket ${path} cannot be used: ${reason}`, {
    cause,
  })
}

function isDirectory(path: string): boolean {
  try {
    return statSync(path).isDirectory()
  } catch {
    return false
  }
}
