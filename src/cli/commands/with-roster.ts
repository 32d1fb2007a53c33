/** Like `withClient`, but these refuse a daemon that is too old for the command. */
import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { withClient } from '../command.ts'
import type { GlobalOptions } from '../command.ts'

function createVersionGuard(unsupportedVersions: RegExp, featureName: string) {
  return <T>(
    options: GlobalOptions,
    task: (client: ControlClient) => Promise<T>,
    awaited?: string,
  ): Promise<T> => {
    const checked = async (client: ControlClient): Promise<T> => {
      const { version } = await client.id()
      if (!unsupportedVersions.test(version)) return task(client)
      const message = `the daemon runs version ${version}, which has no ${featureName}: upgrade and restart it`
      throw new HearsayError('UNKNOWN_VERSION', message)
    }
    return withClient(options, checked, awaited)
  }
}

export const withRoster = createVersionGuard(/^0\.[12]\./, 'roster')
export const withKeptTickets = createVersionGuard(/^0\.[1-4]\./, '--keep-tickets')
export const withMapPatterns = createVersionGuard(/^0\.[1-4]\./, 'patterns for resizing')
export const withMaps = createVersionGuard(/^0\.[123]\./, 'leaves and named maps')
export const withReview = createVersionGuard(/^0\.[1-7]\./, 'review of lost changes')
export const withKeyChanges = createVersionGuard(/^0\.[1-6]\./, 'endorsed admin keys')
