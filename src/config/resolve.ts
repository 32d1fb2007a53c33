/**
 * Combines the settings of all sources: flags, then environment, then file, then defaults. One schema checks them all. An
 * error names the place where the setting was given.
 */
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type * as z from 'zod'

import type { Launch } from '../api/launch.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { findClosestName, normalizeName } from '../util/nearest.ts'
import { defaultConfig, defaultDataDir, redisSocketOf, processEnvironment } from './config.ts'
import type { DaemonConfig, HostEnvironment } from './config.ts'
import { readPathVariable } from './environment.ts'
import { ROSTER_LISTEN, usesRoster } from './roster-settings.ts'
import { settingPaths, settingsSchema } from './schema.ts'
import type { Settings } from './schema.ts'
import { withSecretsMaskedInErrors } from './secrets.ts'
import { formatSize } from './units.ts'
import { readEnvAssignments } from './variables.ts'
import type { Assignment } from './variables.ts'
import { readYamlFile } from './yaml-file.ts'
import { isLoopback } from '../net/address/addresses.ts'

export { envVariableName } from './variables.ts'
export type { Assignment } from './variables.ts'

export interface ConfigSources {
  flags?: readonly Assignment[]
  file?: string
  /** Directory that relative paths of flags and environment start from. */
  cwd?: string
  at?: HostEnvironment
}

/** Throws BAD_CONFIG, or BAD_ARGUMENT for a flag. */
export function resolveConfig(sources: ConfigSources = {}): DaemonConfig {
  return resolveConfigSources(sources).config
}

export interface ResolvedConfig {
  config: DaemonConfig
  /** The absolute path of the settings file. */
  file: string | undefined
  overridden: Launch['overridden']
}

/** Like `resolveConfig`, but it also says which settings of the file lose to the environment. */
export function resolveConfigSources(sources: ConfigSources = {}): ResolvedConfig {
  return withSecretsMaskedInErrors(() => mergeConfigSources(sources))
}

function mergeConfigSources(sources: ConfigSources): ResolvedConfig {
  const at = sources.at ?? processEnvironment()
  const cwd = sources.cwd ?? process.cwd()
  const shown = sources.file ?? readPathVariable(at.env, 'HEARSAY_CONFIG') ?? ''
  const file = shown === '' ? undefined : path.resolve(cwd, shown)
  const layers = [
    file === undefined ? {} : loadSettingsFile(file, shown, at.home),
    parseAssignments(readEnvAssignments(at.env), 'BAD_CONFIG', cwd, at.home),
    parseAssignments(sources.flags ?? [], 'BAD_ARGUMENT', cwd, at.home),
  ]
  const combined = layers.reduce<Settings>((below, above) => mergeSettings(below, above), {})
  const config = mergeSettings<DaemonConfig>(
    defaultConfig(combined.data ?? defaultDataDir(at), at),
    combined,
  )
  if (combined.listen === undefined && usesRoster(config)) config.listen = [ROSTER_LISTEN]
  if (combined.name === at.hostname) config.isNameSet = true
  checkCombinations(config)
  const overridden = readEnvAssignments(at.env).flatMap(({ path: keys, by }) => {
    const [inFile, inEnvironment, inFlags] = layers.map((layer) => valueAt(layer, keys))
    const loses = inFile !== undefined && !isDeepStrictEqual(inFile, inEnvironment)
    // A flag is typed on purpose, and wins over both.
    return loses && inFlags === undefined ? [{ setting: keys.join('.'), variable: by }] : []
  })
  return { config, file, overridden }
}

function valueAt(settings: Settings, keys: readonly string[]): unknown {
  return keys.reduce<unknown>(
    (at, key) => (at as Record<string, unknown> | undefined)?.[key],
    settings,
  )
}

function parseAssignments(
  assignments: readonly Assignment[],
  code: ErrorCode,
  dir: string,
  home: string,
): Settings {
  if (assignments.length === 0) return {}
  const raw: Record<string, unknown> = {}
  for (const { path: keys, value } of assignments) {
    let section = raw
    for (const key of keys.slice(0, -1)) {
      section = (section[key] ??= {}) as Record<string, unknown>
    }
    section[keys.at(-1) ?? ''] = value
  }
  const result = settingsSchema({ dir, home }).safeParse(raw)
  if (result.success) return result.data ?? {}
  throw invalidConfigError(code, result.error.issues, (issue) => {
    const by = assignments.find(({ path: keys }) => keys.every((key, i) => key === issue.path[i]))
    const last = issue.path.slice(by?.path.length).at(-1)
    const field = typeof last === 'string' ? `${last}: ` : ''
    return `${by?.by ?? 'settings'}: ${field}${issue.message}`
  })
}

function loadSettingsFile(file: string, shown: string, home: string): Settings {
  const yaml = readYamlFile(file, 'BAD_CONFIG', { shown })
  const schema = settingsSchema({ dir: path.dirname(file), home })
  const result = schema.safeParse(withoutNulls(yaml.content))
  if (result.success) return result.data ?? {}
  throw invalidConfigError('BAD_CONFIG', result.error.issues, (issue) => {
    const at = issue.path.map(String)
    if (issue.code !== 'unrecognized_keys') {
      return `${[yaml.where(issue.path), ...(at.length > 0 ? [at.join('.')] : [])].join(': ')}: ${issue.message}`
    }
    const key = issue.keys[0] ?? ''
    return `${yaml.whereKey(issue.path, key)}: ${[...at, key].join('.')}: unknown key${suggestSetting(at, key)}`
  })
}

/** A section or setting without a value after its colon: its lines are commented out. */
function withoutNulls(value: unknown): unknown {
  if (value === null) return undefined
  if (Array.isArray(value) || typeof value !== 'object') return value
  return Object.fromEntries(
    Object.entries(value)
      .map(([key, inner]) => [key, withoutNulls(inner)] as const)
      .filter(([, inner]) => inner !== undefined),
  )
}

function invalidConfigError(
  code: ErrorCode,
  issues: readonly z.core.$ZodIssue[],
  describe: (issue: z.core.$ZodIssue) => string,
): HearsayError {
  const [first, ...others] = issues
  const more =
    others.length === 0
      ? ''
      : ` (and ${others.length} more ${others.length === 1 ? 'problem' : 'problems'})`
  return new HearsayError(code, (first === undefined ? '' : describe(first)) + more)
}

/**
 * The setting that was probably meant by `key` in section `at`: one with a similar name there, or with the same name
 * elsewhere.
 */
export function suggestSetting(at: readonly string[], key: string): string {
  if (at[0] === 'extraSockets') return '; known here: path, protocol, access, map, mode, group'
  if (at[0] === 'http' && at[1] === 'tokens') return '; known here: file, access, map'
  const settings = settingPaths()
  const siblings = new Set(
    settings
      .filter((keys) => at.every((part, i) => keys[i] === part))
      .map((keys) => keys[at.length] ?? ''),
  )
  const near = findClosestName(key, siblings)
  const elsewhere = settings.find((keys) => normalizeName(keys.at(-1) ?? '') === normalizeName(key))
  const meant = near === undefined ? elsewhere?.join('.') : [...at, near].join('.')
  return meant === undefined
    ? `; known here: ${[...siblings].join(', ')}`
    : `; did you mean ${meant}?`
}

/** Puts the settings of `above` over those of `below`; lists are replaced as a whole. */
export function mergeSettings<T extends object>(below: T, above: object): T {
  const merged = { ...below } as Record<string, unknown>
  for (const [key, value] of Object.entries(above)) {
    if (value === undefined) continue
    const under = merged[key]
    merged[key] = isSection(value) && isSection(under) ? mergeSettings(under, value) : value
  }
  return merged as T
}

export function isSection(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Errors that no single setting shows. */
function checkCombinations(config: DaemonConfig): void {
  const open = config.listen.find((address) => !isLoopback(address))
  if (config.networkKey === undefined && open !== undefined && !usesRoster(config)) {
    throw new HearsayError(
      'BAD_CONFIG',
      `listen: ${open} can be reached from other machines, but without a network key a map is for this machine alone; ` +
        'make a key with "hearsay network-key > FILE" and give it to every daemon as --network-key FILE, ' +
        'or listen on /ip4/127.0.0.1/tcp/0',
    )
  }
  const taken = new Set([config.socket.path, redisSocketOf(config)])
  for (const { path: extra } of config.extraSockets ?? []) {
    if (taken.has(extra)) {
      const message = `extraSockets: ${extra} is the path of another socket of this daemon`
      throw new HearsayError('BAD_CONFIG', message)
    }
    taken.add(extra)
  }
  const { limits } = config
  if (limits.writeQueueBytes < limits.valueBytes) {
    throw new HearsayError(
      'BAD_CONFIG',
      `limits.writeQueueBytes (${formatSize(limits.writeQueueBytes)}) is less than limits.valueBytes ` +
        `(${formatSize(limits.valueBytes)}): a value of the largest allowed size could never be written; raise the first or lower the second`,
    )
  }
}
