/**
 * What programs written against a release rely on, as lists that can be compared: commands with their options, options of
 * `hearsayd`, settings, error codes, exports of the library and the client, Redis commands, metrics, and the description of the HTTP interface.
 */
import { execFile } from 'node:child_process'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { Command } from 'commander'

import type { ControlClient } from '../../../src/control/client/client.ts'

const run = promisify(execFile)

export interface Surface {
  /** `put`, `put --ttl`, … */
  commands: string[]
  daemonOptions: string[]
  settings: string[]
  errorCodes: string[]
  exports: string[]
  clientExports: string[]
  redisCommands: string[]
  /** Name and type. */
  metrics: string[]
  /** `GET /v1/status 200 Status`, `Status.digest.items number`, with `?` after fields that may be absent. */
  http: string[]
}

interface Schema {
  $ref?: string
  type?: string | string[]
  properties?: Record<string, Schema>
  required?: string[]
  items?: Schema
  anyOf?: Schema[]
  oneOf?: Schema[]
  allOf?: Schema[]
}

interface Operation {
  parameters?: { in: string; name: string; required?: boolean }[]
  responses: Record<string, { content?: Record<string, { schema: Schema }> }>
}

interface Description {
  paths: Record<string, Record<string, Operation>>
  components: { schemas: Record<string, Schema> }
}

/** Of the built checkout in `root`, which `client`'s daemon runs. */
export async function surfaceOf(root: string, client: ControlClient): Promise<Surface> {
  const load = (file: string): Promise<object> =>
    import(pathToFileURL(path.join(root, 'dist/src', file)).href) as Promise<object>
  const { settingPaths } = (await load('config/schema.js')) as { settingPaths: () => string[][] }
  const library = await load('index.js')
  const { ERROR_CODES } = library as { ERROR_CODES: string[] }
  const { COMMANDS } = (await load('redis/commands/table.js')) as { COMMANDS: object }
  const { program } = (await load('cli/program.js')) as { program: () => Command }
  return {
    commands: commandLines(program()).sort(),
    daemonOptions: await daemonOptions(path.join(root, 'bin/hearsayd')),
    settings: settingPaths()
      .map((knob) => knob.join('.'))
      .sort(),
    errorCodes: [...ERROR_CODES].sort(),
    exports: Object.keys(library).sort(),
    clientExports: Object.keys(await load('client/index.js')).sort(),
    redisCommands: Object.keys(COMMANDS).sort(),
    metrics: [...(await client.metrics()).matchAll(/^# TYPE (.+)$/gm)]
      .map(([, text]) => text!)
      .sort(),
    http: httpOf((await client.openapi()) as unknown as Description),
  }
}

function httpOf({ paths, components }: Description): string[] {
  const found = new Set<string>()
  const walk = (at: string, mark: string, schema: Schema): void => {
    const { $ref, type, properties = {}, required = [], items } = schema
    // Generated clients have a type with the name of each schema.
    if ($ref !== undefined) found.add(`${at}${mark} ${$ref.split('/').at(-1)}`)
    if (type !== undefined) found.add(`${at}${mark} ${String(type)}`)
    for (const one of [...(schema.anyOf ?? []), ...(schema.oneOf ?? []), ...(schema.allOf ?? [])]) {
      walk(at, mark, one)
    }
    for (const [name, one] of Object.entries(properties)) {
      walk(`${at}.${name}`, mark === '?' || !required.includes(name) ? '?' : '', one)
    }
    if (items !== undefined) walk(`${at}[]`, mark, items)
  }
  for (const [name, schema] of Object.entries(components.schemas)) walk(name, '', schema)
  for (const [route, operations] of Object.entries(paths)) {
    for (const [method, { parameters = [], responses }] of Object.entries(operations)) {
      const name = `${method.toUpperCase()} ${route}`
      found.add(name)
      for (const one of parameters) found.add(`${name} ${one.in} ${one.name}`)
      for (const [status, { content = {} }] of Object.entries(responses)) {
        for (const { schema } of Object.values(content)) walk(`${name} ${status}`, '', schema)
      }
    }
  }
  return [...found].sort()
}

/** Every option and subcommand under each of its names, also those that help hides. */
function commandLines({ options, commands }: Command): string[] {
  return [
    '--help',
    ...options.flatMap(({ long }) => long ?? []),
    ...commands.flatMap((command) =>
      [command.name(), ...command.aliases()].flatMap((name) => [
        name,
        ...commandLines(command).map((line) => `${name} ${line}`),
      ]),
    ),
  ]
}

async function daemonOptions(program: string): Promise<string[]> {
  const { stdout } = await run(process.execPath, [program, '--help'])
  return [...new Set(stdout.match(/(?<=^ +(?:-\w, )?)--[a-z-]+/gm))].sort()
}
