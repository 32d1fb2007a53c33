/** What a roster changes in the settings: it brings its own network key, and its members must be able to reach each other. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { HearsayError } from '../errors.ts'
import type { DaemonConfig } from './config.ts'
import { readTextFile } from '../util/decode-text.ts'

export const ROSTER_FILE = 'roster.json'
export const NETWORK_KEY_FILE = 'network.key'
export const ADMIN_KEY_FILE = 'admin.key'
export const LEAF_KEY_FILE = 'leaf.key'

/** The default of `listen` for a daemon with a roster. It takes port 4001 if that is free. */
export const ROSTER_LISTEN = '/ip4/0.0.0.0/tcp/0'
export const USUAL_PORT = 4001

/** Whether the daemon has a roster, or will get one at its start. */
export function usesRoster({ data, init = false, join, joinFile }: DaemonConfig): boolean {
  return init || (join ?? joinFile) !== undefined || existsSync(path.join(data, ROSTER_FILE))
}

/** The command that `fleet invite` prints. A ticket that stays valid is no argument, which a parent such as sudo would go on showing. */
export function formatJoinCommand(ticket: string, uses: number): string {
  return `hearsayd --join ${uses === 1 ? ticket : `- <<EOF\n${ticket}\nEOF`}`
}

/** The file may have the whole command that `fleet invite` prints. "-" is standard input. Throws BAD_TICKET. */
export function readTicketFile(file: string): string {
  try {
    const text = readTextFile(file === '-' ? 0 : file)
    return text.replaceAll(/^\s*hearsayd --join (?:- <<EOF)?|\nEOF\s*$/g, '')
  } catch (cause) {
    const what = /hearsay\d+-[\w-]{40}/.test(file)
      ? 'this is the ticket itself, not the path of a file: use --join'
      : `${file} cannot be read (${(cause as NodeJS.ErrnoException).code ?? (cause as Error).message})`
    throw new HearsayError('BAD_TICKET', `joinFile: ${what}`)
  }
}

/** Machines share their settings, but only some have the key file that these name. The others get theirs with a ticket. */
export function ignoreNonexistentNetworkKeyFile(config: DaemonConfig): DaemonConfig {
  const { networkKey, ...rest } = config
  if (networkKey === undefined || existsSync(networkKey) || !usesRoster(config)) return config
  const has = (file: string): boolean => existsSync(path.join(config.data, file))
  const { join, joinFile } = config
  const hasTicket = join !== undefined || (joinFile !== undefined && existsSync(joinFile))
  return has(NETWORK_KEY_FILE) || has(LEAF_KEY_FILE) || !has(ROSTER_FILE) || hasTicket
    ? rest
    : config
}
