/** The daemon's log: readable text on a terminal, otherwise one JSON object per line. */
import pino from 'pino'
import type { DestinationStream, Logger } from 'pino'

import type { DaemonConfig } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'
import { LogDestination } from '../../util/log-destination.ts'

export async function createLogger(settings: DaemonConfig['log'], name: string): Promise<Logger> {
  const terminal = process.stdout.isTTY
  const readable = settings.pretty === 'auto' ? terminal : settings.pretty
  const options = {
    level: settings.level,
    timestamp: pino.stdTimeFunctions.isoTime,
    serializers: { err: serializeError },
  }
  const destination = new LogDestination('stdout')
  const log = readable
    ? pino(
        { ...options, base: null },
        await createPrettyStream(destination, terminal && process.stdout.hasColors()),
      )
    : pino({ ...options, base: { pid: process.pid, name } }, destination)
  destination.onDropped = (lines) =>
    log.warn({ lines }, 'lines of this log are lost: its disk was full, or its reader too slow')
  return log
}

async function createPrettyStream(
  destination: LogDestination,
  colorize: boolean,
): Promise<DestinationStream> {
  // Loaded only on a terminal: a service does not need it.
  const { default: pretty } = await import('pino-pretty')
  const format = pretty.prettyFactory({
    colorize,
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
  })
  return { write: (line) => destination.write(format(line)) }
}

/**
 * An error that its reader can do something about needs no stack. A full disk, for example, is reported every half a
 * minute, and the log may be on that disk.
 */
function serializeError(error: Error): object {
  const fields = pino.stdSerializers.err(error)
  if (!(error instanceof HearsayError)) return fields
  const { type, message } = fields
  return { type, code: error.code, message }
}
