/** The daemon's log: readable text on a terminal, otherwise one JSON object per line. */
import pino from 'pino'
import type { Logger } from 'pino'

import type { DaemonConfig } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'

/** Writes synchronously, so that the last lines before an exit are not lost. */
export async function createLogger(settings: DaemonConfig['log'], name: string): Promise<Logger> {
  const terminal = process.stdout.isTTY
  const readable = settings.pretty === 'auto' ? terminal : settings.pretty
  const options = {
    level: settings.level,
    timestamp: pino.stdTimeFunctions.isoTime,
    serializers: { err: errorFields },
  }
  if (!readable) {
    return pino({ ...options, base: { pid: process.pid, name } }, pino.destination({ sync: true }))
  }
  // Loaded only on a terminal: a service does not need it.
  const { default: pretty } = await import('pino-pretty')
  const colorize = terminal && process.stdout.hasColors()
  return pino(
    { ...options, base: null },
    pretty({ sync: true, colorize, translateTime: 'SYS:HH:MM:ss.l', singleLine: true }),
  )
}

/**
 * An error that its reader can do something about needs no stack. A full disk, for example, is reported every half a
 * minute, and the log may be on that disk.
 */
function errorFields(error: Error): object {
  const fields = pino.stdSerializers.err(error)
  if (!(error instanceof HearsayError)) return fields
  const { type, message } = fields
  return { type, code: error.code, message }
}
