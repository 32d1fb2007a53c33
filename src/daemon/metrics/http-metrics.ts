/** The metrics about the HTTP port. They have no samples if there is no port. */
import type { HttpStatus } from '../../api/daemon.ts'

const SECOND_MS = 1000

interface HttpMetric {
  name: string
  type: 'gauge' | 'counter'
  help: string
  read: (http: HttpStatus) => number | undefined
}

export const HTTP_METRICS: readonly HttpMetric[] = [
  {
    name: 'hearsay_http_clients',
    type: 'gauge',
    help: 'Open connections of the HTTP port.',
    read: ({ clients }) => clients,
  },
  {
    name: 'hearsay_http_connections_total',
    type: 'counter',
    help: 'Accepted connections of the HTTP port.',
    read: ({ connections }) => connections,
  },
  {
    name: 'hearsay_http_connections_rejected_total',
    type: 'counter',
    help: 'Connections closed because the HTTP port was full, or for too many pipelined requests.',
    read: ({ rejectedConnections }) => rejectedConnections,
  },
  {
    name: 'hearsay_http_timeouts_total',
    type: 'counter',
    help: 'Connections closed because they showed no token in time, took too long for a body, or stopped reading.',
    read: ({ timeouts }) => timeouts,
  },
  {
    name: 'hearsay_http_requests_total',
    type: 'counter',
    help: 'Requests to the HTTP port.',
    read: ({ requests }) => requests,
  },
  {
    name: 'hearsay_http_unauthorized_total',
    type: 'counter',
    help: 'Requests to the HTTP port without a valid token.',
    read: ({ unauthorized }) => unauthorized,
  },
  {
    name: 'hearsay_http_token_file_errors',
    type: 'gauge',
    help: 'Files of http.tokens that cannot be used. "hearsay doctor" says why.',
    read: ({ tokenFileErrors }) => tokenFileErrors.length,
  },
  {
    name: 'hearsay_http_certificate_expiry_timestamp_seconds',
    type: 'gauge',
    help: 'When the certificate of the HTTP port expires, in Unix time.',
    read: ({ certificateExpiresAt: at }) => (at === undefined ? undefined : at / SECOND_MS),
  },
]
