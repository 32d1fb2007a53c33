/** `hearsay/client`: the map of a daemon, through its socket or its HTTP port. Loads none of the daemon. */
export { connect } from './connect.ts'
export type { ConnectOptions } from './connect.ts'
export type {
  AppendOptions,
  Change,
  ChangeBatch,
  Client,
  ConfirmOptions,
  Entry,
  GetOptions,
  Kind,
  ListOptions,
  PutOptions,
  QueryOptions,
  RangeOptions,
  ReadyOptions,
  Scored,
  ScoreRangeOptions,
  WatchOptions,
} from './client.ts'
export type { Appended } from '../control/format/append.ts'
export type { HealthCheck } from './health-check.ts'
export type { Lease, LeaseOptions, LeaseStatus } from './lease.ts'
export type { Write } from './operations.ts'
export { HearsayError } from '../errors.ts'
export type { ErrorCode } from '../errors.ts'
