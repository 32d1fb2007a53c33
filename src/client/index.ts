/** `hearsay/client`: the map of a daemon, through its socket or its HTTP port. Loads none of the daemon. */
export { connect } from './connect.ts'
export type { ConnectOptions } from './connect.ts'
export type { Client, Session } from './client.ts'
export type { JsonClient } from './json-client.ts'
export type { RecordClient, RecordWriteOptions } from './record-client.ts'
export type {
  AnyReadOptions,
  AppendOptions,
  CallOptions,
  ConfirmOptions,
  DeleteOptions,
  GetOptions,
  ListOptions,
  PutOptions,
  QueryOptions,
  RangeOptions,
  ReadOptions,
  ReadyOptions,
  ScoreRangeOptions,
  SessionOptions,
  UpdateOptions,
  WatchOptions,
} from './options.ts'
export type {
  Change,
  ChangeBatch,
  Entry,
  Kind,
  Scored,
  Siblings,
  SyncState,
  Written,
} from './results.ts'
export type { Appended } from '../control/format/append.ts'
export type { HealthCheck } from './health-check.ts'
export type { Lease, LeaseOptions, LeaseStatus } from './lease.ts'
export type { Write } from './operations.ts'
export { HearsayError } from '../errors.ts'
export type { ErrorCode } from '../errors.ts'
