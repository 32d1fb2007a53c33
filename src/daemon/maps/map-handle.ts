/**
 * A map as programs get it. A leaf may lose a map and get it again, in another role and with another engine. So a handle looks
 * its map up at each call, and never answers from one that was closed.
 */
import type { DaemonMap } from '../../api/daemon.ts'

type Method = Exclude<keyof DaemonMap, 'waits' | 'views' | 'kinds'>
type Args<M extends Method> = Parameters<NonNullable<DaemonMap[M]>>
type Result<M extends Method> = ReturnType<NonNullable<DaemonMap[M]>>

export class MapHandle implements DaemonMap {
  /** Throws NO_SUCH_MAP. */
  protected readonly resolveMap: () => DaemonMap

  constructor(resolveMap: () => DaemonMap) {
    this.resolveMap = resolveMap
  }

  get waits(): DaemonMap['waits'] {
    return this.resolveMap().waits
  }

  get views(): DaemonMap['views'] {
    return this.resolveMap().views
  }

  get kinds(): DaemonMap['kinds'] {
    return this.resolveMap().kinds
  }

  async write(...args: Args<'write'>): Result<'write'> {
    return this.resolveMap().write(...args)
  }

  async writeBlock(...args: Args<'writeBlock'>): Result<'writeBlock'> {
    return this.resolveMap().writeBlock(...args)
  }

  async put(...args: Args<'put'>): Result<'put'> {
    return this.resolveMap().put(...args)
  }

  async delete(...args: Args<'delete'>): Result<'delete'> {
    return this.resolveMap().delete(...args)
  }

  get(...args: Args<'get'>): Result<'get'> {
    return this.resolveMap().get(...args)
  }

  scan(...args: Args<'scan'>): Result<'scan'> {
    return this.resolveMap().scan(...args)
  }

  /** @internal */
  select(...args: Args<'select'>): Result<'select'> {
    return this.resolveMap().select!(...args)
  }

  /** @internal */
  noteAppendProgress(...args: Args<'noteAppendProgress'>): Result<'noteAppendProgress'> {
    this.resolveMap().noteAppendProgress(...args)
  }

  quickCount(...args: Args<'quickCount'>): Result<'quickCount'> {
    return this.resolveMap().quickCount?.(...args)
  }

  watch(...args: Args<'watch'>): Result<'watch'> {
    return this.resolveMap().watch(...args)
  }

  completeness(): Result<'completeness'> {
    return this.resolveMap().completeness()
  }

  order(): Result<'order'> {
    return this.resolveMap().order()
  }

  /** @internal */
  ttlStart(): Result<'ttlStart'> {
    return this.resolveMap().ttlStart()
  }

  room(): Result<'room'> {
    return this.resolveMap().room()
  }

  async status(): Result<'status'> {
    return this.resolveMap().status()
  }

  peers(): Result<'peers'> {
    return this.resolveMap().peers()
  }

  async repair(...args: Args<'repair'>): Result<'repair'> {
    return this.resolveMap().repair(...args)
  }

  removals(): Result<'removals'> {
    return this.resolveMap().removals()
  }

  decideRemovals(...args: Args<'decideRemovals'>): Result<'decideRemovals'> {
    return this.resolveMap().decideRemovals(...args)
  }

  async resync(): Result<'resync'> {
    return this.resolveMap().resync()
  }

  async verify(): Result<'verify'> {
    return this.resolveMap().verify()
  }

  snapshot(): Result<'snapshot'> {
    return this.resolveMap().snapshot()
  }
}
