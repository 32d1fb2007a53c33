/** The certificates that a daemon serves, as its status lists them. */
import type { Status } from '../../api/status.ts'

type Listener = NonNullable<Status['certificates']>[number]['listener']

/** `expiries` is undefined for a listener without TLS. */
export function certificateStatus(
  expiries: Record<Listener, number | undefined>,
): Pick<Status, 'certificates'> {
  const certificates = Object.entries(expiries).flatMap(([listener, expiresAt]) =>
    expiresAt === undefined ? [] : [{ listener: listener as Listener, expiresAt }],
  )
  return certificates.length === 0 ? {} : { certificates }
}
