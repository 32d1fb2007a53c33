/** The expiry of each certificate that the daemon serves. Without TLS it has no samples. */
import type { Status } from '../../api/daemon.ts'
import type { Sample } from './redis-metrics.ts'

export const CERTIFICATE_METRIC = {
  name: 'hearsay_certificate_expiry_timestamp_seconds',
  type: 'gauge',
  help: 'When the certificate of this listener expires, in Unix time: http, redis or websocket.',
  label: 'listener',
  read: ({ certificates = [] }: Status): Sample[] =>
    certificates.map(({ listener, expiresAt }) => ({
      labels: { listener },
      value: expiresAt / 1000,
    })),
}
