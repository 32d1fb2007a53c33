import { stat } from 'node:fs/promises'
import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import {
  commandTimeoutOption,
  debounceOption,
  splitAtDashes,
  parseTimingFlags,
} from '../act/arguments.ts'
import { renderOnce, renderOnChange } from '../act/render.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'

type Options = GlobalOptions & {
  watch?: boolean
  debounce: string
  timeout?: string
  check?: string
  commandTimeout?: string
}

const USAGE = '<template> <file> [options] [-- <command...>]'

export function renderCommand(): Command {
  const command = new Command('render')
    .description('write a file from a template and the map')
    .usage(USAGE)
    .argument('<template>', 'a file in the Liquid template language')
    .argument('<file>', 'where the result goes; "-" prints it')
    .argument('[command...]', 'runs after the file has changed, without a shell')
    .option('--watch', 'keep the file up to date; Ctrl-C stops it')
    .option('--check <command>', 'a shell command that must accept the new file, which is {} in it')
    .addOption(commandTimeoutOption())
    .addOption(debounceOption())
    .option(
      '--timeout <duration>',
      'how long to wait for a daemon that is syncing or restarting (1m; with --watch no limit)',
    )
    .action(async (...all: unknown[]) => render(all.at(-1) as Command))
    .addHelpText(
      'after',
      `
The file is replaced atomically, only if the result differs, and never while the
daemon is syncing. It keeps its mode. If the template or --check fails, the old
file stays.
With --watch, a command that fails runs again with backoff. Without it, the
command's exit code is that of "render". After a failure, the next "render" runs
the command although the file is up to date.

A template is one file, without includes. It has these filters, too:

  "PREFIX" | list      the keys in order, each with .key, .value and .name (the
                       key without the prefix)
  "KEY" | get          the value; an error if the key is missing
  "KEY" | get: 80      the same with a default
  "KEY" | zrange       a range of a sorted set, as in zrange: from: 100
  "PREFIX" | count     how many keys; this and list take the options of
                       "hearsay list", as in list: reverse: true, limit: 10,
                       where_json: "price<5"
  TEXT | parse_json    the data in a JSON text; it takes a default, too
  "NAME" | env         an environment variable; it takes a default, too
  TEXT | to_boolean    true, yes, on, 1, or false, no, off, 0; or an error
  TEXT | to_number     a decimal number, or an error
  LIST | sort_numeric  sorts numbers, which "sort" takes for texts

daemon.name is the name of the daemon. A counter is a number, a hash an object
and a set an array. Every text is true, also "false", unless it is read with a
boolean default: get: false. For example:

  {% assign backends = "services/web/" | list -%}
  upstream web {
  {%- for backend in backends %}
    server {{ backend.value }};
  {%- else %}
    server 127.0.0.1:1 down;
  {%- endfor %}
  }`,
    )
  return withExamples(command, [
    'hearsay render upstreams.liquid -',
    'hearsay render upstreams.liquid upstreams.conf --watch -- nginx -s reload',
    "hearsay render nginx.liquid nginx.conf --check 'nginx -t -c {}'",
  ])
}

async function render(self: Command): Promise<void> {
  const options = self.optsWithGlobals<Options>()
  const expected = { usage: USAGE, least: 2, most: 2, needsCommand: false }
  const { own, command } = splitAtDashes(self, expected)
  const [source = '', file = ''] = own
  const { watch = false, json = false, check } = options
  const timing = parseTimingFlags(options, options.timeout ?? (watch ? undefined : '1m'))
  if (file === '-' && (watch || check !== undefined || command.length > 0)) {
    throw new HearsayError('BAD_ARGUMENT', '--watch, --check and a command need a file, not "-"')
  }
  if (check?.includes('{}') === false) {
    const message =
      "--check runs before the file is replaced, so it would test the old one: name the new one with {}, as in 'nginx -t -c {}'"
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  if (await isSameFile(source, file)) {
    throw new HearsayError('BAD_ARGUMENT', `${file} is the template, which would be overwritten`)
  }
  // Loaded only here, so that other commands start without the template engine.
  const { loadTemplate } = await import('../act/template.ts')
  const rendering = { ...timing, template: await loadTemplate(source), file, command, check, json }
  await withClient(options, (client) => (watch ? renderOnChange : renderOnce)(client, rendering))
}

async function isSameFile(...files: [string, string]): Promise<boolean> {
  const [a, b] = await Promise.all(files.map((file) => stat(file).catch(() => undefined)))
  return a?.isFile() === true && a.dev === b?.dev && a.ino === b.ino
}
