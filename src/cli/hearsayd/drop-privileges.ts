/**
 * `hearsayd` as root, on the data directory of another user, runs as that user. Files of root would
 * lock the service out.
 *
 * If the settings need something that only root has, the daemon stays root, and gives its files to
 * the owner when it exits.
 */
import {
  chownSync,
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmdirSync,
} from 'node:fs'
import path from 'node:path'

import { redisSocketOf } from '../../config/config.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { readTicketFile } from '../../config/roster-settings.ts'
import type { Log } from '../../log.ts'
import { chownToOwner, nonRootOwnerIfRunningAsRoot } from '../../store/dir-owner.ts'
import type { DirectoryOwner } from '../../store/dir-owner.ts'

const PRIVILEGED_PORTS = 1024

/**
 * Returns the settings to run with.
 *
 * @param created the directories that root has just made for sockets
 */
export function dropPrivileges(
  given: DaemonConfig,
  created: readonly string[],
  log: Log,
): DaemonConfig {
  const { data } = given
  const owner = nonRootOwnerIfRunningAsRoot(data)
  if (owner === undefined) return given
  const config = preloadJoinTicket(given)
  const giveFiles = (): void => {
    try {
      chownToOwner(data, owner)
    } catch (error) {
      log.warn({ code: 'DATA_DIR_UNUSABLE' }, (error as Error).message)
    }
  }
  giveFiles()
  const obstacle = findPrivilegedSetting(config) ?? findInaccessiblePath(owner, config, created)
  if (obstacle !== undefined) {
    log.warn(
      { uid: owner.uid },
      `${data} belongs to another user, but the daemon runs as root: ${obstacle}. It gives its files to that user when it exits`,
    )
    process.once('exit', giveFiles)
    return given
  }
  setSupplementaryGroups(owner)
  process.setgid!(owner.gid)
  process.setuid!(owner.uid)
  log.info({ uid: owner.uid }, `running as the owner of ${data}, not as root`)
  return config
}

/** A ticket is needed once, so its file may be root's alone. The join reports one that is unreadable. */
function preloadJoinTicket(config: DaemonConfig): DaemonConfig {
  const { joinFile, ...rest } = config
  if (joinFile === undefined || config.join !== undefined) return config
  try {
    return { ...rest, join: readTicketFile(joinFile) }
  } catch {
    return config
  }
}

function findPrivilegedSetting(config: DaemonConfig): string | undefined {
  const { listen, http, redis, metrics, socket, extraSockets = [] } = config
  if ([socket, ...extraSockets].some(({ group }) => group !== undefined))
    return 'a socket has a group of its own'
  const privileged = [...listen, http?.listen, redis?.listen, metrics?.listen].find((address) => {
    const port = Number(/\/tcp\/(\d+)/.exec(address ?? '')?.[1])
    return port > 0 && port < PRIVILEGED_PORTS
  })
  return privileged && `${privileged} has a privileged port`
}

/** Tries, as the owner, each file and directory that the daemon needs. */
function findInaccessiblePath(
  { uid, gid }: DirectoryOwner,
  config: DaemonConfig,
  created: readonly string[],
): string | undefined {
  const files = filesReadBy(config).filter((file) => existsSync(file))
  const groups = process.getgroups!()
  const group = process.getegid!()
  try {
    for (const directory of created) chownSync(directory, uid, gid)
    setSupplementaryGroups({ uid, gid })
    process.setegid!(gid)
    process.seteuid!(uid)
    // access(2) would check the real user, which is still root.
    for (const file of files) closeSync(openSync(file, 'r'))
    for (const directory of directoriesWrittenBy(config))
      rmdirSync(mkdtempSync(path.join(directory, '.probe-')))
    return undefined
  } catch (error) {
    return `as that user, ${(error as Error).message}`
  } finally {
    process.seteuid!(0)
    process.setegid!(group)
    if (String(process.getgroups!()) !== String(groups)) process.setgroups!(groups)
  }
}

function setSupplementaryGroups({ uid, gid }: DirectoryOwner): void {
  try {
    // Node's types lack this function.
    ;(process as unknown as { initgroups(user: number, group: number): void }).initgroups(uid, gid)
  } catch {
    // The owner has no entry in the user database.
    process.setgroups!([gid])
  }
}

/** With the program itself, whose parts are loaded on demand. */
function filesReadBy({ data, networkKey, http, redis, websocket }: DaemonConfig): string[] {
  const named = [
    networkKey,
    redis?.passwordFile,
    websocket?.tlsCaFile,
    ...(http?.tokens ?? []).map(({ file }) => file),
    ...[http, redis, websocket].flatMap((tls) => [tls?.tlsCertFile, tls?.tlsKeyFile]),
  ]
  const copied = readdirSync(data, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => path.join(data, name))
  return [process.execPath, import.meta.filename, ...copied, ...named.flatMap((file) => file ?? [])]
}

function directoriesWrittenBy(config: DaemonConfig): Set<string> {
  const redis = config.redis?.socket === 'off' ? [] : [redisSocketOf(config)]
  const extra = (config.extraSockets ?? []).map((socket) => socket.path)
  const sockets = [config.socket.path, ...redis, ...extra]
  return new Set([config.data, ...sockets.map((socket) => path.dirname(socket))])
}
