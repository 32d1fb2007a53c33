/**
 * What to type if no daemon answers on a socket: the command that starts the daemon of that socket again, with its map. A
 * command that begins a new map is proposed only if no map is found, and says so, because an empty map looks like a lost
 * one.
 */
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'

import { defaultConfig, defaultDataDir, defaultSocket, systemSocket } from '../../config/config.ts'
import type { DaemonConfig, HostEnvironment } from '../../config/config.ts'
import { resolveConfig } from '../../config/resolve.ts'
import { shellQuote } from './shell-words.ts'

/** Where the systemd unit in config/ keeps the map of the machine. */
const SYSTEM_DATA = '/var/lib/hearsay'

/** If a directory has very many others next to it, only this many are checked. */
const NEIGHBOURS_MAX = 1000

/** @param hearsayd how to type the program here */
export function formatHowToStartDaemon(
  socketOrDirectory: string,
  host: HostEnvironment,
  hearsayd: string,
): string {
  // Only a directory has this entry.
  const isDirectory = existsSync(`${socketOrDirectory}/.`)
  const socket = isDirectory ? path.join(socketOrDirectory, 'hearsay.sock') : socketOrDirectory
  if (isDirectory && existsSync(socket)) return `The socket in it is ${socket}`
  const systemctl = 'systemctl start hearsayd'
  const linux = host.platform === 'linux'
  if (linux && socket === systemSocket(host)) {
    return `Start it with: ${systemctl}${host.root ? ` (without systemd: ${hearsayd})` : ''}`
  }
  const dir = path.dirname(socket)
  const own = localDaemonConfig(host)
  // If a socket is not in the directory of a map, only the settings here can tell to which map it belongs.
  const isApart = defaultSocket(host, own.data) !== own.socket.path
  const isOwn = own.socket.path === socket && !(isApart && own.data === defaultDataDir(host))
  const key =
    own.networkKey === undefined
      ? ' (with the flags that it had, such as --listen and --network-key)'
      : ''
  if (isOwn && (isDataDirectory(own.data) || !isDataDirectory(dir))) {
    if (isDataDirectory(own.data)) return `Start it with: ${hearsayd}${key}`
    if (linux && existsSync(SYSTEM_DATA)) return `Start it with: ${systemctl}`
    return `Start one, with a new map in ${own.data}: ${hearsayd}`
  }
  if (isDataDirectory(dir)) {
    const isUsual = localDaemonConfig(host, dir).socket.path === socket
    const rest = isUsual ? '' : ` --socket ${shellQuote(socket)}`
    return `Start it with: ${hearsayd} --data ${shellQuote(dir)}${rest}${key}`
  }
  if (defaultSocket(host, dir) !== socket) {
    return `Start it with: ${hearsayd} --data DIR --socket ${shellQuote(socket)}, where DIR is the directory of its map`
  }
  const near = [own.data, ...siblingDirectories(dir)].filter(isDataDirectory)
  if (near.length === 0) return `Start one, with a new map: ${hearsayd} --data ${shellQuote(dir)}`
  const sockets = new Set(near.map((data) => `--socket ${shellQuote(defaultSocket(host, data))}`))
  return `There is no map in ${dir}. Did you mean ${[...sockets].join(' or ')}?`
}

/** The settings of a daemon that is started here. */
function localDaemonConfig(at: HostEnvironment, data?: string): DaemonConfig {
  const flags = data === undefined ? [] : [{ path: ['data'], value: data, by: '--data' }]
  try {
    return resolveConfig({ at, flags })
  } catch {
    // The daemon itself says what is wrong with its settings.
    return defaultConfig(data, at)
  }
}

/** Recognised by the file that a daemon writes first. */
function isDataDirectory(dir: string): boolean {
  return existsSync(path.join(dir, 'format'))
}

function siblingDirectories(dir: string): string[] {
  const parent = path.dirname(dir)
  try {
    const names = readdirSync(parent).slice(0, NEIGHBOURS_MAX)
    return names.map((name) => path.join(parent, name))
  } catch {
    return []
  }
}
