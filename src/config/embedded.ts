/**
 * Checks the settings that a program gives to `createDaemon`. They are in the units of the code, and numbers are not held
 * to the ranges of the settings file. A value of another type is read as that file would read it.
 */
import { HearsayError } from '../errors.ts'
import { defaultConfig, processEnvironment } from './config.ts'
import type { DaemonConfig } from './config.ts'
import { isSection, mergeSettings, suggestSetting } from './resolve.ts'
import { settingsSchema } from './schema.ts'
import type { SchemaNode } from './schema.ts'

/** A value of the right type for each setting that is no text and has no default. */
const WITHOUT_DEFAULT = {
  allow: [],
  bootstrapExpect: 1,
  members: { forgetAfter: 1 },
  limits: { memory: 1 },
}

/** The other sections are optional. */
const REQUIRED = ['data', 'socket', 'repair', 'gossip', 'limits', 'expiry'] as const

const typeOf = (value: unknown): string => (Array.isArray(value) ? 'list' : typeof value)

/** Throws BAD_CONFIG. An unknown key only causes a warning, since programs have passed harmless ones. */
export function checkEmbeddedConfig(
  given: DaemonConfig,
  warn: (message: string) => void,
): DaemonConfig {
  function check(value: unknown, node: SchemaNode, usual: unknown, at: string[]): unknown {
    const { shape } = node.unwrap()
    if (shape !== undefined && isSection(value)) {
      const entries = Object.entries(value).map(([key, inner]: [string, unknown]) => {
        if (inner === undefined || inner === null) return [key, inner]
        const path = [...at, key]
        if (Object.hasOwn(shape, key))
          return [key, check(inner, shape[key]!, (usual as Record<string, unknown>)[key], path)]
        warn(`${path.join('.')}: unknown setting, which is ignored${suggestSetting(at, key)}`)
        return [key, inner]
      })
      return Object.fromEntries(entries)
    }
    const isInCodeUnits = typeof value === 'number' || typeOf(value) === typeOf(usual ?? '')
    if (shape === undefined && isInCodeUnits && !Number.isNaN(value)) return value
    const parsed = node.safeParse(value)
    if (parsed.success) return parsed.data
    const message = `${at.join('.') || 'settings'}: ${parsed.error.issues[0]!.message}`
    throw new HearsayError('BAD_CONFIG', message)
  }
  const { isNameSet, ...settings } = given
  const schema = settingsSchema({ dir: process.cwd(), home: processEnvironment().home })
  const usual = mergeSettings(defaultConfig(), WITHOUT_DEFAULT)
  const checked = check(settings, schema as unknown as SchemaNode, usual, []) as DaemonConfig
  const missing = REQUIRED.filter((key) => checked[key] === undefined)
  if (missing.length === 0) return { ...checked, ...(isNameSet && { isNameSet }) }
  const message = `the settings lack ${missing.join(', ')}. Begin with the defaults: { ...defaultConfig(data), … }`
  throw new HearsayError('BAD_CONFIG', message)
}
