/** The command line of `hearsayd`, and the settings that its flags are for. */
import { Command, Option } from 'commander'

import { LOG_LEVELS } from '../../config/config.ts'
import { resolveConfigSources } from '../../config/resolve.ts'
import type { Assignment, ResolvedConfig } from '../../config/resolve.ts'
import { maskTickets } from '../../config/secrets.ts'
import { VERSION } from '../../version.ts'

export interface Flags {
  config?: string
  data?: string
  socket?: string
  redisSocket?: string
  listen?: string[]
  bootstrap?: string[]
  networkKey?: string
  init?: boolean
  join?: string
  joinFile?: string
  adopt?: boolean
  name?: string
  first?: boolean
  bootstrapExpect?: string
  logLevel?: string
  service?: boolean
}

const collectRepeatedFlag = (value: string, before: string[] | undefined) => [
  ...(before ?? []),
  value,
]

export function daemonCommand(): Command {
  return new Command('hearsayd')
    .description('Runs one peer-to-peer daemon of the fleet in the foreground.')
    .version(VERSION, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'explain, with examples')
    .option(
      '--config <file>',
      'settings as YAML (or HEARSAY_CONFIG); config/default.yaml explains all',
    )
    .option('--data <dir>', 'data directory; created if it does not exist')
    .option('--socket <path>', 'unix socket for "hearsay" and applications')
    .option('--redis-socket <path>', 'unix socket for Redis clients, or "off"')
    .option(
      '--listen <address>',
      'where other daemons reach this one; repeatable',
      collectRepeatedFlag,
    )
    .option(
      '--bootstrap <address>',
      'address of a daemon that knows the fleet; repeatable',
      collectRepeatedFlag,
    )
    .option('--network-key <file>', 'key file of the fleet ("hearsay network-key" makes one)')
    .option('--init', 'begin a new fleet, which others join with tickets; safe to repeat')
    .option(
      '--join <ticket>',
      'join with a ticket of "hearsay fleet invite"; "-" reads standard input',
    )
    .option('--join-file <file>', 'join a fleet with the ticket in this file')
    .addOption(
      new Option(
        '--service',
        'with --init or a ticket, as root: let the systemd service do it, and enable it',
      ).conflicts(
        ['config', ...Object.keys(SETTINGS)].filter((flag) => !FOR_SERVICE.includes(flag)),
      ),
    )
    .option('--adopt', 'take a map that was created without a key file into this fleet')
    .option('--name <name>', 'name of this daemon in status and logs; by default the host name')
    .option('--first', 'first daemon of a new fleet: it has no other daemon to copy the map from')
    .option(
      '--bootstrap-expect <n>',
      'instead of --first, on identical daemons: a new fleet is complete when n have met',
    )
    .addOption(new Option('--log-level <level>', 'how much to log').choices(LOG_LEVELS))
    .allowExcessArguments(false)
    .showHelpAfterError('(--help explains, with examples)')
    .exitOverride()
    .configureOutput({
      outputError: (text, write) => write(maskTickets(text.replace(/^error: /, 'hearsayd: '))),
    })
    .addHelpText(
      'after',
      `
Flags override the environment (HEARSAY_DATA, HEARSAY_LISTEN, …), which
overrides the file, which overrides the defaults. SIGTERM or SIGINT (Ctrl-C)
stops the daemon when a peer has its last writes (setting drainTimeout), a
second one immediately. SIGHUP makes it read the key file again, like "hearsay
network-key reload", and the Redis password, except on a terminal, where closing
it stops the daemon.

Started as root on the data directory of another user, it runs as that user.

Exit codes: 0 stopped, 1 could not start, 2 wrong usage, 70 a bug, 78 it was
stopped as a clone.

Examples:
  hearsayd
  hearsayd --data /tmp/second --bootstrap /ip4/127.0.0.1/tcp/4001/p2p/12D3KooW…
  hearsayd --network-key fleet.key --listen /ip4/0.0.0.0/tcp/4001 --first
  hearsayd --join hearsay1-…
  hearsayd --init --service
  hearsayd --join hearsay1-… --service
  hearsayd --config pod.yaml --bootstrap hearsay.example --bootstrap-expect 3
  hearsayd --config /etc/hearsay/hearsay.yaml --log-level debug`,
    )
}

/** The service has all other settings from its unit. */
const FOR_SERVICE = ['init', 'join', 'joinFile', 'adopt']

/** The setting of each flag. */
const SETTINGS: Record<Exclude<keyof Flags, 'config' | 'service'>, readonly string[]> = {
  data: ['data'],
  socket: ['socket', 'path'],
  redisSocket: ['redis', 'socket'],
  listen: ['listen'],
  bootstrap: ['bootstrap'],
  networkKey: ['networkKey'],
  init: ['init'],
  join: ['join'],
  joinFile: ['joinFile'],
  adopt: ['adopt'],
  name: ['name'],
  first: ['first'],
  bootstrapExpect: ['bootstrapExpect'],
  logLevel: ['log', 'level'],
}

/** Throws BAD_ARGUMENT for a flag, and BAD_CONFIG for the environment and the file. */
export function resolveSettings(flags: Flags): ResolvedConfig {
  const statements = Object.entries(SETTINGS).flatMap(([flag, setting]): Assignment[] => {
    const value = flags[flag as keyof typeof SETTINGS]
    const by = `--${flag.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
    return value === undefined ? [] : [{ path: [...setting], value, by }]
  })
  return resolveConfigSources({
    flags: statements,
    ...(flags.config === undefined ? {} : { file: flags.config }),
  })
}
