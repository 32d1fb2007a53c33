/** The setting `extraSockets`, with its defaults. */
import type { DaemonConfig } from '../config/config.ts'
import type { SocketFile } from './socket-file.ts'

const MODE = 0o660

export function extraSocketsOf(
  { extraSockets = [] }: Pick<DaemonConfig, 'extraSockets'>,
  wanted: 'http' | 'redis',
): (SocketFile & { isReadOnly: boolean; map?: string })[] {
  return extraSockets
    .filter(({ protocol = 'http' }) => protocol === wanted)
    .map(({ path, mode = MODE, group, access, map }) => ({
      socketPath: path,
      mode,
      isExtra: true,
      ...(group === undefined ? {} : { group }),
      ...(map === undefined ? {} : { map }),
      // A program in JavaScript may give any word.
      isReadOnly: access !== 'full',
    }))
}
