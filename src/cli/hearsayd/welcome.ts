/** What a daemon prints at its start on a terminal: where its files are, and what to type next. */
import path from 'node:path'

import type { DaemonConfig } from '../../config/config.ts'
import { processEnvironment } from '../../config/config.ts'
import type { RosterSummary, Status } from '../../api/daemon.ts'
import { isLoopback } from '../../net/address/addresses.ts'
import { styleFor } from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'
import { isServiceDirectory, UNIT } from '../output/systemd-advice.ts'
import { shellQuote, shellCommandFor } from '../output/shell-words.ts'
import { RECOVERY_KEY_ADVICE } from '../../text/roster.ts'
import { findSocket } from '../../config/find-socket.ts'

/** Listens on every address of the machine. */
const LISTEN_ON_ALL = '--listen /ip4/0.0.0.0/tcp/4001'

/** @param typedArguments the arguments with which this daemon was started */
export function welcomeText(
  config: DaemonConfig,
  status: Status,
  typedArguments: readonly string[] = process.argv.slice(2),
): string {
  const style = styleFor(process.stdout)
  const rows = [
    ['data', config.data],
    ['socket', config.socket.path],
    ...(status.http === undefined ? [] : [['http', status.http.url]]),
    ...status.addresses.map((address, i) => [i === 0 ? 'address' : '', address]),
    [
      'cluster',
      status.cluster.local ? 'local: no network key, this machine alone' : status.cluster.id,
    ],
  ]
  const next = [
    ...(status.leaf ? [] : [['write', `${formatCliCommandPrefix(config)} put greeting hello`]]),
    ['look', `${formatCliCommandPrefix(config)} status`],
    ...(status.roster === undefined
      ? [['a second one', secondDaemonCommand(config, status.addresses[0])]]
      : []),
    ['stop', 'Ctrl-C'],
    ...(isServiceDirectory(config.data)
      ? [['then, as a service', `systemctl enable --now ${UNIT}`]]
      : []),
  ]
  return [
    '',
    `${style('bold', `hearsayd ${status.version}`)} runs as ${style('bold', status.name)}`,
    '',
    ...formatTable(rows, '  '),
    '',
    'In another terminal:',
    '',
    ...formatTable(next, '  '),
    '',
    ...(status.roster === undefined
      ? joinInstructions(config, status, typedArguments)
      : nextStepLines(config, status.roster)),
    '',
    '',
  ].join('\n')
}

/** The command that reaches this daemon from a new terminal, where the variables of this one are not set. */
function formatCliCommandPrefix(config: DaemonConfig): string {
  const { HEARSAY_SOCKET: _socket, HEARSAY_DATA: _data, ...env } = process.env
  const found = findSocket({ ...processEnvironment(), env }, undefined).path === config.socket.path
  const command = shellCommandFor('hearsay')
  return found ? command : `${command} --socket ${shellQuote(config.socket.path)}`
}

function nextStepLines(
  config: DaemonConfig,
  { isAdmin, isLeaf, recoveryKey }: RosterSummary,
): string[] {
  if (isLeaf === true)
    return [
      'This daemon is a leaf. From now on it starts without a ticket. Its maps:',
      '',
      `  ${formatCliCommandPrefix(config)} map list`,
    ]
  if (!isAdmin) return ['This daemon is on the roster. From now on it starts without a ticket.']
  const advice = recoveryKey === undefined ? [`${RECOVERY_KEY_ADVICE}.`, ''] : []
  return [
    ...advice,
    'To add a machine:',
    '',
    `  ${formatCliCommandPrefix(config)} fleet invite NAME`,
  ]
}

function secondDaemonCommand(config: DaemonConfig, address: string | undefined): string {
  const key =
    config.networkKey === undefined ? '' : ` --network-key ${shellQuote(config.networkKey)}`
  const data = shellQuote(`${config.data}-2`)
  return `${shellCommandFor('hearsayd')} --data ${data}${key} --bootstrap ${address ?? 'MULTIADDR'}`
}

/**
 * The command for another machine. If this daemon cannot be reached from there yet, it says how to start this one so that
 * it can.
 */
function joinInstructions(
  { networkKey, listen }: DaemonConfig,
  { addresses }: Status,
  typedArguments: readonly string[],
): string[] {
  const again = [
    shellCommandFor('hearsayd'),
    ...stripListenFlag(typedArguments).map(shellQuote),
  ].join(' ')
  if (networkKey === undefined) {
    return [
      'To make it the first machine of a fleet, with its data, stop it, then type:',
      '',
      `  ${again} --init`,
    ]
  }
  const reachable = addresses.find((address) => !isLoopback(address))
  if (reachable === undefined) {
    return [
      `Other machines cannot reach this daemon: it listens on ${listen.join(', ')}. Stop it, then type:`,
      '',
      `  ${again} ${LISTEN_ON_ALL}`,
    ]
  }
  const key = path.basename(networkKey)
  return [
    `On another machine, with a copy of ${networkKey}:`,
    '',
    `  hearsayd --network-key ${shellQuote(key)} ${LISTEN_ON_ALL} --bootstrap ${reachable}`,
  ]
}

/** Removes `--listen`, because an address that was chosen earlier may have the port of the new one. */
function stripListenFlag(typedArguments: readonly string[]): string[] {
  return typedArguments.filter(
    (argument, i) => !/^--listen(=|$)/.test(argument) && typedArguments[i - 1] !== '--listen',
  )
}
