/**
 * Settings in the environment.
 *
 * Every setting has a variable: HEARSAY_ and its path in capitals, so `repair.pullDelay` is HEARSAY_REPAIR_PULL_DELAY. The
 * path of the socket is HEARSAY_SOCKET. An unknown variable does not stop the daemon, because container platforms add some.
 * If it looks like a misspelt setting, it is reported.
 */
import { findClosestName } from '../util/nearest.ts'
import { describePathProblem } from './environment.ts'
import type { Environment } from './environment.ts'
import { settingPaths } from './schema.ts'
import { maskSecrets } from './secrets.ts'

/** A setting from a flag or variable: its path in the settings, its value, and the name of the flag or variable. */
export interface Assignment {
  path: readonly string[]
  value: unknown
  by: string
}

const CONFIG = 'HEARSAY_CONFIG'
const SOCKET = 'HEARSAY_SOCKET'
const PATHS = ['HEARSAY_DATA', SOCKET, 'HEARSAY_NETWORK_KEY', 'HEARSAY_JOIN_FILE', CONFIG]

/** The variable for a setting, which is given as the path of its keys. */
export function envVariableName(keys: readonly string[]): string {
  if (keys.join('.') === 'socket.path') return SOCKET
  return `HEARSAY_${keys.map((key) => key.replace(/[A-Z]/g, '_$&')).join('_')}`.toUpperCase()
}

export function readEnvAssignments(env: Environment): Assignment[] {
  return settingPaths(true).flatMap((keys) => {
    const by = envVariableName(keys)
    const value = readVariable(env, by)
    // Empty means unset, as everywhere in shells and unit files.
    return value === undefined || value === '' ? [] : [{ path: keys, value, by }]
  })
}

function readVariable(env: Environment, name: string): string | undefined {
  if (PATHS.includes(name)) return env[name]
  // No other setting can begin or end with a space or a quotation mark.
  const text = env[name]?.trim()
  return /^(["'])([^"']*)\1$/.exec(text ?? '')?.[2] ?? text
}

/** Variables that Kubernetes (for a service) or Docker (for a link) sets in every container if the name begins with "hearsay". */
const OF_PLATFORMS =
  /_(?:SERVICE_HOST|SERVICE_PORT\w*|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)?)$/

/** Warnings about probable mistakes that do not stop the daemon. */
export function environmentWarnings(env: Environment): string[] {
  const known = [...settingPaths(true).map(envVariableName), CONFIG]
  return Object.entries(env).flatMap(([name, value = '']) => {
    if (value === '' || !/^hearsayd?_/i.test(name) || OF_PLATFORMS.test(name)) return []
    if (known.includes(name)) {
      const fault = PATHS.includes(name) ? describePathProblem(value) : undefined
      return fault === undefined
        ? []
        : [`${name} is ${maskSecrets(JSON.stringify(value))}; ${fault}`]
    }
    const meant = suggestVariable(name, known)
    return meant === undefined
      ? []
      : [`the variable ${name} is not a setting, and has no effect; did you mean ${meant}?`]
  })
}

function suggestVariable(name: string, known: readonly string[]): string | undefined {
  const own = name.toUpperCase().replace(/^HEARSAYD?_/, '')
  const variables = new Map(known.map((variable) => [variable.replace('HEARSAY_', ''), variable]))
  // HEARSAY_DATA_DIR, HEARSAY_SOCKET_PATH
  const longer = [...variables.keys()].filter((one) => own.startsWith(`${one}_`)).at(-1)
  const near = findClosestName(own, variables.keys())
  // HEARSAY_HOME and HEARSAY_USER may belong to another program. People rarely mistype the first letter.
  return variables.get(longer ?? (near?.[0] === own[0] ? (near ?? '') : ''))
}
