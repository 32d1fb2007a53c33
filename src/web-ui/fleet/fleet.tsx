/** The fleet at a glance: has it converged, who is missing or behind, the last hour, and what to do. */
import { formatByteSize, formatNumber } from '../../text/quantities.ts'
import type { ConvergedFleet, LastHour, Member, Status } from '../../api/daemon.ts'
import { Charts } from './charts.tsx'
import { Findings } from './findings.tsx'
import { useNow, usePolling } from '../hooks.ts'
import { Members } from './members.tsx'
import { createNameResolver } from '../names.ts'
import { Roster } from './roster.tsx'
import { fetchJson } from '../server.ts'
import { Sign } from '../signs.tsx'
import { Time } from '../time.tsx'
import { convergenceChangedAt, convergenceVerdictOf } from './verdict.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { describeLeafNodeCounts } from '../../text/roster.ts'

const FLEET_EVERY_MS = 3_000
const HOUR_EVERY_MS = 2_000

const askFleet = (): Promise<ConvergedFleet> => fetchJson('/v1/converged/fleet?timeout=4000')
const askHour = (): Promise<LastHour> => fetchJson('/v1/last-hour')

interface Seen {
  status: Status
  members: Member[]
}

/** `isOld`: nobody has answered since. */
export function FleetView({ status, members, isOld }: Seen & { isOld: boolean }) {
  const fleet = usePolling(askFleet, FLEET_EVERY_MS)
  const hour = usePolling(askHour, HOUR_EVERY_MS)
  // The daemon samples only `default`.
  const hasHour = (status.map?.name ?? DEFAULT_MAP) === DEFAULT_MAP
  const lastHour = hasHour ? hour.value : undefined
  const now = useNow()
  const nameOf = createNameResolver(members)
  const verdict = convergenceVerdictOf(status, members, fleet.value, nameOf)
  return (
    <>
      <section class={`verdict ${verdict.level}`} aria-live="polite">
        <Sign level={verdict.level} large />
        <div>
          <h2>
            {isOld && 'Last known: '}
            {verdict.title}
          </h2>
          <p>
            {verdict.detail} <Since hour={lastHour} level={verdict.level} now={now} />
          </p>
          {status.leaves !== undefined && status.leaves.listed > 0 && (
            <p>Leaves, which this does not cover: {describeLeafNodeCounts(status.leaves)}.</p>
          )}
        </div>
        <Figures status={status} hour={lastHour} />
      </section>
      <Members
        status={status}
        members={members}
        keepsUp={fleet.value?.converged === true}
        nameOf={nameOf}
        now={now}
      />
      {status.roster !== undefined && <Roster roster={status.roster} now={now} />}
      <Findings />
      {hasHour && <Charts hour={hour.value} failure={hour.failure} />}
    </>
  )
}

function Since({ hour, level, now }: { hour: LastHour | undefined; level: string; now: number }) {
  if (hour === undefined || hour.settled !== (level === 'good')) return null
  return (
    <span class="since">
      Since <Time at={convergenceChangedAt(hour)} now={now} />.
    </span>
  )
}

function Figures({ status, hour }: { status: Status; hour: LastHour | undefined }) {
  const last = hour?.samples.at(-1)
  const seconds = (hour?.intervalMs ?? 1_000) / 1_000
  const rate = last === undefined ? '–' : perSecond(last.changes / seconds)
  const figures = [
    ['Keys', formatNumber(status.keys)],
    ['Changes / s', rate],
    ['On disk', formatByteSize(status.store.sizeBytes)],
  ]
  const { valuesOnDisk, mapBytes, mapBytesMax } = status.memory
  if (valuesOnDisk !== undefined && valuesOnDisk.bytes > 0) {
    figures.push(
      ['Values on disk', formatByteSize(valuesOnDisk.bytes)],
      ['Room for', formatByteSize(Math.max(0, mapBytesMax - mapBytes))],
    )
  }
  return (
    <dl class="figures">
      {figures.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

function perSecond(rate: number): string {
  return rate > 0 && rate < 10 ? rate.toFixed(1) : formatNumber(Math.round(rate))
}
