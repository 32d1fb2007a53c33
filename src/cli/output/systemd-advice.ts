/** Advice for a daemon under systemd, whose operator types no flags and exports no variables. */
import { existsSync } from 'node:fs'
import type { Launch } from '../../api/launch.ts'

export const UNIT = 'hearsayd'
export const RESTART = `systemctl restart ${UNIT}`
const EDIT = `systemctl edit ${UNIT}`

/** It exists exactly while systemd runs the machine: sd_booted(3). */
export const RUNTIME_UNITS = '/run/systemd/system'

/** Whether this is the data directory of the unit, on a machine that has the unit. */
export function isServiceDirectory(data: string): boolean {
  const isInstalled = ['/usr/lib', '/etc'].some((root) =>
    existsSync(`${root}/systemd/system/${UNIT}.service`),
  )
  return data === '/var/lib/hearsay' && isInstalled && existsSync(RUNTIME_UNITS)
}

/** The flags of `hearsayd` that advice names, with their settings. */
const SETTINGS = {
  '--network-key': 'networkKey',
  '--adopt': 'adopt',
  '--first': 'first',
  '--listen': 'listen',
  '--bootstrap': 'bootstrap',
}

export const settingsFileOf = ({ settingsFile }: Pick<Launch, 'settingsFile'>): string =>
  settingsFile ?? 'the settings file'

/** Adds to advice for a daemon in a shell what that means for the service. */
export function appendSystemdHints(
  message: string,
  launch: Omit<Launch, 'overridden'> | undefined,
): string {
  if (launch?.systemd !== true) return message
  const names = (flag: string): boolean => new RegExp(`${flag}(?![\\w-])`).test(message)
  const settings = Object.entries(SETTINGS).filter(([flag]) => names(flag))
  const variable = /NODE_OPTIONS=[\w=-]+/.exec(message)?.[0]
  const steps = [
    settings.length > 0 &&
      `${settings.map(([flag, setting]) => `${flag} is the setting "${setting}"`).join(' and ')} in ${settingsFileOf(launch)}, followed by "${RESTART}"`,
    variable !== undefined &&
      `put Environment=${variable} below [Service] with "${EDIT}", and run "${RESTART}"`,
    names('--join') && 'join with "hearsayd --join TICKET --service"',
  ].filter((step) => step !== false)
  if (steps.length === 0) return message
  const end = message.endsWith('.') ? '.' : ''
  return `${message.replace(/\.$/, '')}. Under systemd, ${steps.join('; ')}${end}`
}

/** One sentence for each setting of the file that has no effect, with the cure. */
export function formatEnvOverrideWarnings(launch: Launch): string[] {
  return launch.overridden.map(({ setting, variable }) => {
    const fact = `"${setting}" in ${settingsFileOf(launch)} has no effect, because the variable ${variable} overrides it.`
    const isData = setting === 'data'
    const move = isData ? 'stop the daemon, move the files of its data directory there, ' : ''
    const writable = isData ? ' and ReadWritePaths=DIR' : ''
    const change = launch.systemd
      ? `put Environment=${variable}=${isData ? 'DIR' : 'VALUE'}${writable} below [Service] with "${EDIT}"`
      : 'unset the variable'
    return `${fact} To use that value, ${move}${change}, and restart. Otherwise remove the setting.`
  })
}
