/** The connection parameters of libpq, and their sources: the URL, then a service, then the environment. */
import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'

import { HearsayError } from '../../errors.ts'
import { findClosestName } from '../../util/nearest.ts'
import { parsePostgresUrl } from './url.ts'

interface Rule {
  variable?: string
  /** The values that work; any if absent. A parameter that hearsay cannot honour has none but its default. */
  values?: readonly string[]
}

const TLS_VERSIONS = ['', 'TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3']

const RULES = {
  host: { variable: 'PGHOST' },
  hostaddr: { variable: 'PGHOSTADDR' },
  port: { variable: 'PGPORT' },
  dbname: { variable: 'PGDATABASE' },
  user: { variable: 'PGUSER' },
  password: { variable: 'PGPASSWORD' },
  passfile: { variable: 'PGPASSFILE' },
  service: { variable: 'PGSERVICE' },
  options: { variable: 'PGOPTIONS' },
  application_name: { variable: 'PGAPPNAME' },
  fallback_application_name: {},
  connect_timeout: { variable: 'PGCONNECT_TIMEOUT' },
  target_session_attrs: {
    variable: 'PGTARGETSESSIONATTRS',
    values: ['any', 'read-write', 'read-only', 'primary', 'standby', 'prefer-standby'],
  },
  load_balance_hosts: { variable: 'PGLOADBALANCEHOSTS', values: ['disable', 'random'] },
  channel_binding: { variable: 'PGCHANNELBINDING', values: ['disable', 'prefer', 'require'] },
  sslmode: {
    variable: 'PGSSLMODE',
    values: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'],
  },
  sslnegotiation: { variable: 'PGSSLNEGOTIATION', values: ['postgres', 'direct'] },
  sslrootcert: { variable: 'PGSSLROOTCERT' },
  sslcrl: { variable: 'PGSSLCRL' },
  sslcert: { variable: 'PGSSLCERT' },
  sslkey: { variable: 'PGSSLKEY' },
  sslpassword: {},
  sslsni: { variable: 'PGSSLSNI' },
  ssl_min_protocol_version: { variable: 'PGSSLMINPROTOCOLVERSION', values: TLS_VERSIONS },
  ssl_max_protocol_version: { variable: 'PGSSLMAXPROTOCOLVERSION', values: TLS_VERSIONS },

  // These protect the data in ways that hearsay lacks.
  gssencmode: { variable: 'PGGSSENCMODE', values: ['disable', 'prefer'] },
  sslcertmode: { variable: 'PGSSLCERTMODE', values: ['disable', 'allow'] },
  min_protocol_version: { variable: 'PGMINPROTOCOLVERSION', values: ['3.0'] },
  replication: { values: ['', '0', 'false', 'off', 'no'] },
  oauth_client_id: { values: [''] },
  oauth_client_secret: { values: [''] },
  oauth_issuer: { values: [''] },
  oauth_scope: { values: [''] },
  require_auth: { variable: 'PGREQUIREAUTH', values: [''] },
  requirepeer: { variable: 'PGREQUIREPEER', values: [''] },
  scram_client_key: { values: [''] },
  scram_server_key: { values: [''] },
  sslkeylogfile: { values: [''] },
  sslcrldir: { variable: 'PGSSLCRLDIR', values: [''] },

  // These decide neither where the data goes nor how it is protected, and have no effect.
  client_encoding: {},
  gssdelegation: {},
  gsslib: {},
  keepalives: {},
  keepalives_count: {},
  keepalives_idle: {},
  keepalives_interval: {},
  krbsrvname: {},
  max_protocol_version: {},
  sslcompression: {},
  tcp_user_timeout: {},
} satisfies Record<string, Rule>

type Name = keyof typeof RULES
export type Parameters = Partial<Record<Name, string>>

/** Where Debian, and then other distributions, keep `pg_service.conf`. */
const SYSTEM_DIRECTORIES = ['/etc/postgresql-common', '/etc/postgresql', '/etc']

/** An empty value in the URL or a service hides the later sources, and means the default. Throws BAD_ARGUMENT. */
export function readParameters(url: string, env: NodeJS.ProcessEnv): Parameters {
  const parameters: Parameters = {}
  for (const [name, value] of parsePostgresUrl(url)) parameters[toName(name, 'the URL')] = value
  const service = parameters.service ?? (env['PGSERVICE'] || undefined)
  if (service !== undefined)
    for (const [name, value] of readService(service, env)) parameters[name] ??= value
  for (const [name, { variable, values }] of Object.entries(RULES) as [Name, Rule][]) {
    const isGiven = parameters[name] !== undefined
    const given = parameters[name] ?? ((variable && env[variable]) || undefined)
    if (given === undefined) continue
    // Of all values, libpq ignores the case only of these.
    const value = values === TLS_VERSIONS ? given.replace(/^tlsv/i, 'TLSv') : given
    parameters[name] = value
    if (values?.includes(value) !== false) continue
    const choices = values.filter(Boolean).join(', ')
    const reason = choices === '' ? 'hearsay does not support it' : `expected one of ${choices}`
    throw new HearsayError('BAD_ARGUMENT', `${isGiven ? name : variable}: ${reason}`)
  }
  if (env['PGREQUIRESSL']?.startsWith('1') === true) parameters.sslmode ??= 'require'
  return parameters
}

/** The path of a file in the home directory. It does not exist if the user has none. */
export function inHome(name: string, env: NodeJS.ProcessEnv): string {
  try {
    return path.join(env['HOME'] || homedir(), name)
  } catch {
    return ''
  }
}

function toName(name: string, source: string): Name {
  if (Object.hasOwn(RULES, name)) return name as Name
  const closest = findClosestName(name.toLowerCase(), Object.keys(RULES))
  const hint = name === 'ssl' ? 'sslmode' : closest
  // Anything but a word may be the rest of a password.
  const shown = /^\w+$/.test(name) ? ` "${name}"` : ''
  const message = `${source} has a parameter${shown} that libpq does not know${hint ? `; did you mean ${hint}?` : ''}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

/** The first file that has the service defines it alone. */
function readService(service: string, env: NodeJS.ProcessEnv): [Name, string][] {
  const { PGSERVICEFILE: named, PGSYSCONFDIR: directory } = env
  const system = (directory ? [directory] : SYSTEM_DIRECTORIES)
    .map((one) => path.join(one, 'pg_service.conf'))
    .find((file) => existsSync(file))
  const own = named || inHome('.pg_service.conf', env)
  for (const file of [named || existsSync(own) ? own : undefined, system]) {
    const section = file === undefined ? undefined : readSection(file, service)
    if (section !== undefined) return section
  }
  const message = `the service "${service}" is defined neither in ${own} nor in ${system ?? 'PGSYSCONFDIR'}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

function readSection(file: string, service: string): [Name, string][] | undefined {
  let lines: string[]
  try {
    lines = readFileSync(file, 'utf8').split('\n')
  } catch (error) {
    throw new HearsayError('BAD_ARGUMENT', `the service file: ${(error as Error).message}`)
  }
  let section: [Name, string][] | undefined
  for (const [index, line] of lines.map((one) => one.trim()).entries()) {
    if (line.startsWith('[')) {
      if (section !== undefined) break
      if (line.startsWith(`[${service}]`)) section = []
    } else if (section !== undefined && line !== '' && !line.startsWith('#')) {
      const source = `line ${index + 1} of ${file}`
      if (line.startsWith('ldap'))
        throw new HearsayError('BAD_ARGUMENT', `${source}: hearsay does not support LDAP`)
      const [, name, value] = /^(\w+)=(.*)$/.exec(line) ?? []
      if (name === undefined || name === 'service')
        throw new HearsayError('BAD_ARGUMENT', `${source} must look like dbname=plant`)
      section.push([toName(name, source), value!])
    }
  }
  return section
}
