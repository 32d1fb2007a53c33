/**
 * The schema of the settings: which values each setting accepts, in the form in which people write them, and what they
 * become.
 *
 * A message says what was expected and what was found; the caller adds the place. Numbers and booleans are also
 * accepted as text, and lists as comma-separated text, because the environment has only text.
 */
import { existsSync } from 'node:fs'
import path from 'node:path'
import * as z from 'zod'

import { suggestedAddress, parseToMultiaddr, ZONE } from '../net/address/address-text.ts'
import { isPeerId } from '../net/address/addresses.ts'
import { KEYSPACE_EVENTS, LOG_LEVELS } from './config.ts'
import { describePathProblem } from './environment.ts'
import { formatDuration, formatSize, parseDuration, parseSize } from './units.ts'
import { NAME } from '../api/maps.ts'

const NAME_CHARACTERS_MAX = 64

const MS = 1
const SECOND = 1000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const KiB = 1024
const MiB = 1024 * KiB
const GiB = 1024 * MiB

/** The directories from which relative paths and `~/` in a source begin. */
export interface PathBase {
  dir: string
  home: string
}

/**
 * A setting. `parse` turns its text or value into the setting, or into `undefined` if it is not what is `expected`. `hint`
 * says what is wrong with it, or what was probably meant.
 */
function defineSetting<T>(
  expected: string,
  parse: (found: unknown) => T | undefined,
  hint: (found: string) => string | undefined = () => undefined,
) {
  return z
    .unknown()
    .transform((found, context) => {
      const value = parse(found)
      if (value !== undefined) return value
      const text = typeof found === 'number' ? String(found) : found
      const why = typeof text === 'string' ? hint(text) : undefined
      const message = `expected ${expected}, found ${formatFoundValue(found)}${why === undefined ? '' : `; ${why}`}`
      context.addIssue({ code: 'custom', message })
      // oxlint-disable-next-line typescript/no-unsafe-never -- zod asks for it after an issue
      return z.NEVER
    })
    .optional()
}

const FOUND_CHARACTERS_MAX = 60

/** The value that was found, as it was typed, but shortened. */
export function formatFoundValue(found: unknown): string {
  if (found === null || found === undefined) return 'nothing'
  const plain =
    typeof found === 'string' &&
    found !== '' &&
    found === found.trim() &&
    !/[\p{Cc}\p{Cf}]|(?! )\p{Z}/u.test(found)
  const text = plain ? found : escapeInvisible(JSON.stringify(found))
  return text.length > FOUND_CHARACTERS_MAX ? `${text.slice(0, FOUND_CHARACTERS_MAX)}…` : text
}

/** Characters that look like a space or like nothing are shown by their number. */
function escapeInvisible(json: string): string {
  return json.replaceAll(
    /[\p{Cc}\p{Cf}]|(?! )\p{Z}/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

const inRangeOrUndefined = (value: number | undefined, min: number, max: number) =>
  value !== undefined && value >= min && value <= max ? value : undefined

const durationSetting = (example: string, min: number, max: number) =>
  defineSetting(
    `a duration such as ${example}, from ${formatDuration(min)} to ${formatDuration(max)}`,
    (found) =>
      typeof found === 'string' ? inRangeOrUndefined(parseDuration(found), min, max) : undefined,
  )

const sizeSetting = (example: string, min: number, max: number) =>
  defineSetting(
    `a size such as ${example}, from ${formatSize(min)} to ${formatSize(max)}`,
    (found) =>
      typeof found === 'string' ? inRangeOrUndefined(parseSize(found), min, max) : undefined,
  )

function toNumber(found: unknown): number | undefined {
  if (typeof found === 'number') return found
  return typeof found === 'string' && /^\d+(\.\d+)?$/.test(found) ? Number(found) : undefined
}

const integerSetting = (min: number, max: number) =>
  defineSetting(`an integer from ${min} to ${max}`, (found) => {
    const value = inRangeOrUndefined(toNumber(found), min, max)
    return Number.isInteger(value) ? value : undefined
  })

const decimalSetting = (max: number) =>
  defineSetting(`a number from 0 to ${max}`, (found) => inRangeOrUndefined(toNumber(found), 0, max))

const TRUTH = new Map([
  ['true', true],
  ['1', true],
  ['false', false],
  ['0', false],
])

/** Upper and lower case are accepted, because many programs write these words in capitals. */
const toBoolean = (found: unknown): boolean | undefined =>
  typeof found === 'string' || typeof found === 'boolean'
    ? TRUTH.get(String(found).toLowerCase())
    : undefined

const booleanSetting = () => defineSetting('true or false', toBoolean)

/** `made`: the daemon creates the file at each start, so it does not matter whether it exists. */
const pathSetting = (base: PathBase, { made = false } = {}) =>
  defineSetting(
    'a path',
    (found) => {
      if (typeof found !== 'string' || found === '' || found.includes('\0')) return undefined
      const home = found === '~' || found.startsWith('~/')
      const at = home ? path.join(base.home, found.slice(1)) : path.resolve(base.dir, found)
      return made || describePathProblem(found) === undefined || existsSync(at) ? at : undefined
    },
    describePathProblem,
  )

const pathOrOffSetting = (base: PathBase) =>
  defineSetting('a path, or off', (found) =>
    found === 'off' || found === false
      ? 'off'
      : pathSetting(base, { made: true }).safeParse(found).data,
  )

function listSetting(what: string, one: ReturnType<typeof defineSetting<string>>) {
  return z
    .preprocess(
      (found) =>
        typeof found === 'string'
          ? found
              .split(',')
              .map((part) => part.trim())
              .filter((part) => part !== '')
          : found,
      z.array(one.unwrap(), {
        error: (issue) => `expected a list of ${what}, found ${formatFoundValue(issue.input)}`,
      }),
    )
    .optional()
}

function toMultiaddr(found: unknown): string | undefined {
  if (typeof found !== 'string') return undefined
  try {
    return parseToMultiaddr(found)
  } catch {
    return undefined
  }
}

/** Without a port, an address would get the one for peers. */
function hostAndPortSchema(example: string) {
  const hasPort = (text: string): boolean => /:\d+\s*$|\/tcp\//.test(text)
  return defineSetting(
    `an address such as ${example}`,
    (found) => (hasPort(String(found)) ? toMultiaddr(found) : undefined),
    (found) => (toMultiaddr(found) === undefined ? undefined : 'it has no port'),
  )
}

const addressListSetting = (example: string) =>
  listSetting(
    'addresses',
    defineSetting(`an address such as ${example}`, toMultiaddr, (found) => {
      if (ZONE.test(found)) return 'zones are not supported: use an address that is not link-local'
      const meant = suggestedAddress(found)
      return meant === undefined ? undefined : `did you mean ${meant}?`
    }),
  )

const peerIdListSetting = () =>
  listSetting(
    'peer ids',
    defineSetting('a peer id such as "hearsay id" prints', (found) =>
      typeof found === 'string' && isPeerId(found) ? found : undefined,
    ),
  )

const OWNER_MODE = 0o600

const fileModeSetting = () =>
  defineSetting(
    'permission bits such as 0600 or 0660, with which the owner can read and write',
    (found) => {
      const text = typeof found === 'number' ? String(found) : found
      const digits = typeof text === 'string' ? /^0?o?([0-7]{3})$/.exec(text)?.[1] : undefined
      const mode = Number.parseInt(digits ?? '', 8)
      return (mode & OWNER_MODE) === OWNER_MODE ? mode : undefined
    },
    suggestOctalFileMode,
  )

/** A program that reads 0660 as an octal number writes it as 432. */
function suggestOctalFileMode(input: string): string | undefined {
  const mode = /^\d{3}$/.test(input) ? Number(input) : 0
  const sensible = mode <= 0o777 && (mode & OWNER_MODE) === OWNER_MODE
  return sensible
    ? `did you mean 0${mode.toString(8)}, of which some programs make the decimal number ${input}?`
    : undefined
}

const patternSetting = (expected: string, pattern: RegExp) =>
  defineSetting(expected, (found) =>
    typeof found === 'string' && pattern.test(found) ? found : undefined,
  )

const unixGroupSetting = () =>
  defineSetting('the name or number of a group', (found) => {
    if (typeof found === 'number') return /^\d+$/.exec(String(found))?.[0]
    return typeof found === 'string' && /^[\w.-]{1,64}$/.test(found) ? found : undefined
  })

const configSectionSchema = <S extends z.core.$ZodLooseShape>(shape: S) =>
  z
    .strictObject(shape, {
      error: (issue) =>
        issue.code === 'invalid_type'
          ? `expected a section with the keys ${Object.keys(shape).join(', ')}; found ${formatFoundValue(issue.input)}`
          : undefined,
    })
    .optional()

const oneOf = <W extends string>(...words: W[]) =>
  defineSetting(words.join(' or '), (found) => words.find((one) => one === found))

const EXTRA_SOCKETS_MAX = 16

const mapNameSetting = () =>
  patternSetting('the name of a map, or "own" for the own map of a leaf', NAME)

/** The setting `extraSockets`. In a variable the list is JSON. */
function extraSocketsSetting(base: PathBase) {
  const socket = configSectionSchema({
    path: pathSetting(base, { made: true }).unwrap(),
    protocol: oneOf('http', 'redis'),
    access: oneOf('read', 'full').unwrap(),
    mode: fileModeSetting(),
    group: unixGroupSetting(),
    map: mapNameSetting(),
  })
  const sockets = z.array(socket.unwrap(), {
    error: ({ input }) =>
      `expected a list of sockets such as [{"path": "read.sock", "access": "read"}], found ${formatFoundValue(input)}`,
  })
  const most = sockets.max(EXTRA_SOCKETS_MAX, `expected at most ${EXTRA_SOCKETS_MAX} sockets`)
  return z.preprocess(parseIfJson, most).optional()
}

const TOKEN_FILES_MAX = 16

/** The setting `http.tokens`. In a variable the list is JSON. Its messages do not quote the list, because people put tokens there. */
function tokenFilesSetting(base: PathBase) {
  const error = 'expected a list of files such as [{"file": "write.token", "access": "write"}]'
  const shape = {
    file: pathSetting(base).unwrap(),
    access: oneOf('read', 'write').unwrap(),
    map: mapNameSetting(),
  }
  const files = z.array(z.strictObject(shape, { error }), { error })
  const most = files.max(TOKEN_FILES_MAX, `expected at most ${TOKEN_FILES_MAX} files`)
  return z.preprocess(parseIfJson, most).optional()
}

/** An origin as a browser sends it. */
function toOrigin(found: unknown): string | undefined {
  if (typeof found !== 'string' || found.includes('*') || !URL.canParse(found)) return undefined
  const { origin, href } = new URL(found)
  return href === `${origin}/` ? origin : undefined
}

function parseIfJson(found: unknown): unknown {
  try {
    return typeof found === 'string' ? JSON.parse(found) : found
  } catch {
    return found
  }
}

const ADDRESS_EXAMPLE = '10.0.0.5:4001 or /ip4/10.0.0.5/tcp/4001'

export function settingsSchema(base: PathBase) {
  return configSectionSchema({
    data: pathSetting(base),
    socket: configSectionSchema({
      path: pathSetting(base, { made: true }),
      mode: fileModeSetting(),
      group: unixGroupSetting(),
      map: mapNameSetting(),
    }),
    extraSockets: extraSocketsSetting(base),
    http: configSectionSchema({
      listen: hostAndPortSchema('0.0.0.0:7480'),
      tokens: tokenFilesSetting(base),
      tlsCertFile: pathSetting(base),
      tlsKeyFile: pathSetting(base),
      behindTlsProxy: booleanSetting(),
      allowOrigins: listSetting(
        'origins',
        defineSetting(
          'an origin such as https://app.example, without a path or a wildcard',
          toOrigin,
        ),
      ),
    }),
    redis: configSectionSchema({
      socket: pathOrOffSetting(base),
      listen: defineSetting('an address such as 127.0.0.1:6379', toMultiaddr),
      allowRemote: booleanSetting(),
      passwordFile: pathSetting(base),
      tlsCertFile: pathSetting(base),
      tlsKeyFile: pathSetting(base),
      loadingUntilReady: booleanSetting(),
      allowFlush: booleanSetting(),
      notifyKeyspaceEvents: defineSetting(KEYSPACE_EVENTS.expected, (found) =>
        typeof found === 'string' && KEYSPACE_EVENTS.pattern.test(found) ? found : undefined,
      ),
    }),
    metrics: configSectionSchema({ listen: hostAndPortSchema('0.0.0.0:9464') }),
    listen: addressListSetting('0.0.0.0:4001 or /ip4/0.0.0.0/tcp/4001'),
    announce: addressListSetting(ADDRESS_EXAMPLE),
    bootstrap: addressListSetting(`${ADDRESS_EXAMPLE}/p2p/12D3KooW…`),
    websocket: configSectionSchema({
      tlsCertFile: pathSetting(base),
      tlsKeyFile: pathSetting(base),
      tlsCaFile: pathSetting(base),
    }),
    discovery: configSectionSchema({ mdns: booleanSetting() }),
    networkKey: pathSetting(base),
    init: booleanSetting(),
    join: patternSetting('a ticket of "hearsay fleet invite"', /\S/),
    joinFile: pathSetting(base),
    joinWait: booleanSetting(),
    adopt: booleanSetting(),
    allow: peerIdListSetting(),
    name: patternSetting(
      `a name of 1 to ${NAME_CHARACTERS_MAX} letters, digits, dots, dashes and underscores (in quotes if it is a number)`,
      new RegExp(`^[\\p{L}\\p{N}._-]{1,${NAME_CHARACTERS_MAX}}$`, 'u'),
    ),
    first: booleanSetting(),
    bootstrapExpect: integerSetting(1, 1_000),
    drainTimeout: durationSetting('20s', 0, HOUR),
    members: configSectionSchema({
      leaveOnStop: booleanSetting(),
      forgetAfter: durationSetting('14d', 10 * SECOND, 3650 * DAY),
    }),
    upgrade: configSectionSchema({
      format: defineSetting(
        'auto',
        (found) => (found === 'auto' ? found : undefined),
        () =>
          'format 1 is no longer written. Upgrade every daemon of 0.2.0 or older, and remove this setting',
      ),
    }),
    log: configSectionSchema({
      level: defineSetting(`one of ${LOG_LEVELS.join(', ')}`, (found) =>
        LOG_LEVELS.find((level) => level === String(found).toLowerCase()),
      ),
      pretty: defineSetting('true, false or auto', (found) =>
        found === 'auto' ? 'auto' : toBoolean(found),
      ),
    }),
    repair: configSectionSchema({
      interval: durationSetting('5s', 100 * MS, HOUR),
      jitter: decimalSetting(0.5),
      pullDelay: durationSetting('1s', 0, MINUTE),
      gapDelay: durationSetting('300ms', 10 * MS, MINUTE),
      sessionTimeout: durationSetting('30s', SECOND, HOUR),
      windowBytes: sizeSetting('1MiB', 64 * KiB, 16 * MiB),
      sessionsMax: integerSetting(1, 64),
      bytesPerSecond: sizeSetting('64MiB', 64 * KiB, 1024 * MiB),
      removalsMax: integerSetting(0, 1_000_000_000),
      removalHold: durationSetting('6h', MINUTE, 30 * DAY),
    }),
    order: configSectionSchema({ wait: durationSetting('10s', 0, DAY) }),
    gossip: configSectionSchema({
      enabled: booleanSetting(),
      inlineBytes: sizeSetting('16KiB', 0, 48 * KiB),
      heartbeat: durationSetting('1s', 100 * MS, MINUTE),
    }),
    limits: configSectionSchema({
      valueBytes: sizeSetting('1MiB', 1, 16 * MiB),
      siblings: integerSetting(1, 64),
      writeQueueBytes: sizeSetting('64MiB', KiB, GiB),
      inboxBytes: sizeSetting('64MiB', 17 * MiB, GiB),
      memory: sizeSetting('2GiB', 64 * MiB, 16_384 * GiB),
      watchKeys: integerSetting(1, 1_000_000),
      watchersMax: integerSetting(1, 10_000),
    }),
    expiry: configSectionSchema({
      skew: durationSetting('1m', SECOND, DAY),
      hold: durationSetting('24h', SECOND, 3650 * DAY),
      grace: durationSetting('10m', MINUTE, 30 * DAY),
      evict: oneOf('own', 'all'),
      fixedPrefixes: listSetting(
        'prefixes of keys',
        patternSetting('a prefix of keys, such as cache:', /^.{1,1024}$/su),
      ),
      purgeInterval: durationSetting('10s', 100 * MS, DAY),
    }),
    connections: configSectionSchema({
      wanted: integerSetting(6, 1_000),
      max: integerSetting(2, 10_000),
      leaves: integerSetting(0, 10_000),
      dialBackoffMax: durationSetting('1m', SECOND, HOUR),
      pingAfter: durationSetting('15s', SECOND, HOUR),
      metered: booleanSetting(),
      compression: booleanSetting(),
    }),
    store: configSectionSchema({
      scrubInterval: durationSetting('24h', 0, 30 * DAY),
      valuesOnDisk: booleanSetting(),
    }),
  })
}

export type Settings = NonNullable<z.output<ReturnType<typeof settingsSchema>>>

export interface SchemaNode extends Pick<z.ZodType, 'safeParse'> {
  unwrap(): { shape?: Record<string, SchemaNode> }
}

/** Copies of an earlier `default.yaml` have these, so they are accepted. They do nothing. */
const RETIRED = new Set(['upgrade.format', 'expiry.hold', 'expiry.evict'])

/** A start needs the paths four times, and a schema takes milliseconds to build. */
let anySchema: unknown

/** Every setting that has an effect, as the path of its keys. */
export function settingPaths(withRetired = false): string[][] {
  const walk = (node: SchemaNode, at: string[]): string[][] => {
    const shape = node.unwrap().shape
    if (shape === undefined) return withRetired || !RETIRED.has(at.join('.')) ? [at] : []
    return Object.entries(shape).flatMap(([key, child]) => walk(child, [...at, key]))
  }
  return walk((anySchema ??= settingsSchema({ dir: '/', home: '/' })) as SchemaNode, [])
}
