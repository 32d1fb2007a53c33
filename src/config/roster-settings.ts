/** What a roster changes in the settings: it brings its own network key, and its members must be able to reach each other. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import type { DaemonConfig } from './config.ts'

export const ROSTER_FILE = 'roster.json'

/** The default of `listen` for a daemon with a roster. It takes port 4001 if that is free. */
export const ROSTER_LISTEN = '/ip4/0.0.0.0/tcp/0'
export const USUAL_PORT = 4001

/** Whether the daemon has a roster, or will get one at its start. */
export function usesRoster({ data, join, joinFile }: DaemonConfig): boolean {
  return (join ?? joinFile) !== undefined || existsSync(path.join(data, ROSTER_FILE))
}
