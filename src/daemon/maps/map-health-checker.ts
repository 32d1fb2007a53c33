/** Applies the health model to all maps of a daemon. Its summary does not grow with their number. */
import { existsSync } from 'node:fs'
import type { HeldMap, MapProblem, MapsStatus } from '../../api/daemon.ts'
import { AWAITED_MAX, MAP_RULES } from '../../api/map-health.ts'
import { MAP_PROBLEMS } from '../../api/problems.ts'
import type { MapHealth } from '../../api/map-health.ts'
import type { MapProblemKind } from '../../api/problems.ts'
import type { Now } from '../../core/base/now.ts'
import type { HearsayError } from '../../errors.ts'
import type { MemberImpairment } from '../../net/channels/messages.ts'
import { FILES_RESERVED, openFilesLimit } from '../../store/open-files.ts'
import { formatPeerArgument } from '../../text/roster.ts'
import { FAILURE_LINGERS_MS } from './hosted-map.ts'
import type { HostedMap } from './hosted-map.ts'
import type { HostedMaps } from './hosted-maps.ts'
import { readSystemClocks } from '../base/now.ts'

/** To see how long a state lasts, the maps are checked this often without a request, too. */
const EVERY_MS = 10_000
/** A check is cached this long per map, so polling takes the same share of the CPU at any size. */
const REUSE_MS_PER_MAP = 5
/** With this lag a member sends its leaves away. With the check interval that is within a minute. */
const FAR_BEHIND_MS = 30_000
const NAMED_MAX = 5
const LEAF_MAPS_MAX = 100
const FILES_PER_MAP = 5

/** What a check has found in one map. */
interface MapFindings {
  /** For each problem: true, or its reason. */
  problems: Map<MapProblemKind, string | true>
  isFarBehind: boolean
  /** It lacks values of peers, for which it had no room. */
  isSkipping?: boolean
  waitsFor?: MapHealth['garbage']['waitsFor']
}

export class MapHealthChecker {
  readonly #maps: HostedMaps
  readonly #inSettings: readonly string[]
  /** Monotonic time since which a map has had each problem that must last before it counts. */
  readonly #pendingSince = new WeakMap<HostedMap, Map<MapProblemKind, number>>()
  /** The maps without findings are left out. */
  #findings = new Map<string, MapFindings>()
  #latest = { at: -Infinity, held: 0, problems: [] as MapProblem[] }
  #filesMax: number | undefined

  /** @param inSettings the maps that sockets and tokens name */
  constructor(maps: HostedMaps, inSettings: readonly string[] = []) {
    this.#inSettings = inSettings
    this.#maps = maps
  }

  /** Call it every second. */
  checkMapsIfDue(): void {
    this.#checkAllMaps(EVERY_MS)
  }

  /** @param leafConnectionsMax how many leaves may connect; undefined on a leaf */
  buildMapsStatus(leafConnectionsMax: number | undefined): MapsStatus {
    const problems = this.problems()
    const { held } = this.#latest
    if (leafConnectionsMax === undefined) {
      const each = this.#maps.servedMaps().slice(0, LEAF_MAPS_MAX).map(mapStatusEntry)
      return { held, problems, each }
    }
    const needed =
      FILES_RESERVED + leafConnectionsMax + FILES_PER_MAP * (held + this.#maps.failures.size)
    const limit = (this.#filesMax ??= openFilesLimit())
    return { held, problems, ...(limit < Infinity && { openFiles: { needed, limit } }) }
  }

  problems(): MapProblem[] {
    this.#refresh()
    return this.#latest.problems
  }

  listMaps(): HeldMap[] {
    this.#refresh()
    return this.#maps.servedMaps().map((map) => {
      const problems = [...(this.#findings.get(map.name)?.problems.keys() ?? [])]
      return Object.assign(map.summary(), problems.length > 0 && { problems })
    })
  }

  /**
   * Why a leaf that holds these maps should prefer another member, by the latest check
   * (L4 single-uplink).
   */
  leafFailoverReason(
    mapNames: Iterable<string>,
    isWritten: (map: string) => boolean = () => false,
  ): MemberImpairment | undefined {
    if (this.#findings.size === 0) return undefined
    const names = [...mapNames]
    const all = names.flatMap((name) => this.#findings.get(name) ?? [])
    if (all.some(hasFailedStore) || this.mapsThatTakeNoWrites(names).some(isWritten))
      return 'store-failing'
    return all.some(({ isFarBehind, isSkipping }) => isFarBehind || isSkipping)
      ? 'behind'
      : undefined
  }

  /** Those of these maps in which this daemon does not keep what peers write, by the latest check. */
  mapsThatTakeNoWrites(mapNames: Iterable<string>): string[] {
    if (this.#findings.size === 0) return []
    return [...mapNames].filter((name) => {
      const found = this.#findings.get(name)
      return found !== undefined && (found.isSkipping === true || hasFailedStore(found))
    })
  }

  #refresh(): void {
    this.#checkAllMaps(Math.min(EVERY_MS, REUSE_MS_PER_MAP * this.#latest.held))
  }

  #checkAllMaps(cacheMaxAgeMs: number): void {
    const now = readSystemClocks()
    if (now.mono - this.#latest.at < cacheMaxAgeMs) return
    const findings = new Map<string, MapFindings>()
    const add = (name: string, kind: MapProblemKind, reason: string | true): void =>
      void findings.set(name, { problems: new Map([[kind, reason]]), isFarBehind: false })
    for (const [name, { message }] of this.#maps.failures) add(name, 'unopened', message)
    for (const name of this.#maps.unlistedNames()) add(name, 'unlisted', true)
    for (const name of this.#inSettings) {
      try {
        this.#maps.get(name)
      } catch (error) {
        if ((error as HearsayError).code === 'NO_SUCH_MAP') add(name, 'not-held', true)
      }
    }
    const held = this.#maps.servedMaps()
    for (const map of held) {
      const health = map.healthSnapshot()
      const problems = this.#detectProblems(map, health, now)
      const isFarBehind = health.peers.some(
        ({ role, behindMs = 0 }) => !role && behindMs >= FAR_BEHIND_MS,
      )
      const [isSkipping, { waitsFor }] = [map.isSkippingValues, health.garbage]
      if (problems.size > 0 || isFarBehind || isSkipping)
        findings.set(map.name, { problems, isFarBehind, isSkipping, waitsFor })
    }
    this.#findings = findings
    this.#latest = { at: now.mono, held: held.length, problems: summariseMapProblems(findings) }
  }

  #detectProblems(map: HostedMap, health: MapHealth, { wall, mono }: Now): MapFindings['problems'] {
    const problems: MapFindings['problems'] = new Map()
    const before = this.#pendingSince.get(map)
    const pending = new Map<MapProblemKind, number>()
    if (mono - map.reopenedAt < FAILURE_LINGERS_MS)
      problems.set('store-failing', 'a commit has failed in the last minute')
    for (const kind of MAP_PROBLEMS) {
      const rule = MAP_RULES[kind]
      const found = rule.detect?.(health, 'daemon', wall)
      if (!found) continue
      const since = before?.get(kind) ?? mono
      pending.set(kind, since)
      if (mono - since >= (rule.forMs?.(health, 'daemon') ?? 0))
        problems.set(kind, typeof found === 'string' ? found : true)
    }
    if (pending.size > 0) this.#pendingSince.set(map, pending)
    else this.#pendingSince.delete(map)
    const { resyncFile } = map
    if (resyncFile !== undefined && existsSync(resyncFile)) problems.set('resynced', resyncFile)
    return problems
  }
}

function hasFailedStore({ problems }: MapFindings): boolean {
  return problems.has('store-failing') || problems.has('unopened')
}

function summariseMapProblems(findings: ReadonlyMap<string, MapFindings>): MapProblem[] {
  return MAP_PROBLEMS.flatMap((kind) => {
    const all = [...findings].filter(([, { problems }]) => problems.has(kind))
    const reason = all[0]?.[1].problems.get(kind)
    if (reason === undefined) return []
    const names = all.slice(0, NAMED_MAX).map(([name]) => name)
    const problem = { kind, count: all.length, names, ...(reason !== true && { reason }) }
    if (kind !== 'garbage-waits') return [problem]
    const awaited = all.flatMap(([, { waitsFor = [] }]) => waitsFor)
    const members = new Set(awaited.map((one) => formatPeerArgument(one)))
    return [{ ...problem, members: [...members].slice(0, AWAITED_MAX) }]
  })
}

function mapStatusEntry(map: HostedMap): NonNullable<MapsStatus['each']>[number] {
  const { name, role, driver } = map
  const diverged = driver.view.divergence !== undefined
  return { name, role, completeness: map.completeness(), diverged }
}
