/**
 * Who uses a data directory: an informational file, next to the lock.
 *
 * The lock itself is the fcntl lock of LevelDB. The kernel removes it when the process ends, whatever the reason. This file
 * only names the process. It keeps nobody out, so an old one of a killed process never prevents a start.
 */
import { readFile, rm } from 'node:fs/promises'
import { hostname } from 'node:os'
import { setTimeout as wait } from 'node:timers/promises'
import { errorCodeOf, writeFileAtomic } from './durable-files.ts'

interface Owner {
  pid: number
  host: string
  startedAt: string
}

/** A process writes its name right after it took the lock. This is the time to wait for one that is between the two steps. */
const NAME_WAIT_MS_MAX = 1000
const NAME_POLL_MS = 50

export async function writeLockOwner(file: string): Promise<void> {
  const owner: Owner = {
    pid: process.pid,
    host: hostname(),
    startedAt: new Date().toISOString(),
  }
  await writeFileAtomic(file, `${JSON.stringify(owner)}\n`, 0o600)
}

export async function removeLockOwner(file: string): Promise<void> {
  await rm(file, { force: true })
}

/** Names the process that has the lock, after the lock was refused. */
export async function describeLockOwner(file: string): Promise<string> {
  for (let waited = 0; waited <= NAME_WAIT_MS_MAX; waited += NAME_POLL_MS) {
    const owner = await readLockOwner(file)
    if (owner !== undefined && mayBeAlive(owner)) {
      return `process ${owner.pid} on host ${owner.host}, running since ${owner.startedAt}`
    }
    await wait(NAME_POLL_MS)
  }
  return 'another process, which has not written its name'
}

async function readLockOwner(file: string): Promise<Owner | undefined> {
  try {
    const read: unknown = JSON.parse(await readFile(file, 'utf8'))
    return isLockOwner(read) ? read : undefined
  } catch {
    return undefined
  }
}

function isLockOwner(value: unknown): value is Owner {
  if (typeof value !== 'object' || value === null) return false
  const { pid, host, startedAt } = value as Record<keyof Owner, unknown>
  return (
    Number.isSafeInteger(pid) &&
    (pid as number) > 0 &&
    typeof host === 'string' &&
    typeof startedAt === 'string'
  )
}

/** False if the name was left by a killed process, as far as this machine can tell. */
function mayBeAlive(owner: Owner): boolean {
  if (owner.host !== hostname()) return true
  try {
    process.kill(owner.pid, 0)
    return true
  } catch (error) {
    return errorCodeOf(error) !== 'ESRCH'
  }
}
