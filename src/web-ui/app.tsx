/** The frame of the web UI: the daemon's name, the views, and what to do when nobody answers. */
import { useEffect } from 'preact/hooks'
import type { Access } from '../api/web-ui.ts'
import type { Member, Status } from '../api/daemon.ts'
import { DEFAULT_MAP } from '../api/maps.ts'
import { formatTimeSpan } from '../text/quantities.ts'
import { AnsweredAt } from './action.tsx'
import { FleetView } from './fleet/fleet.tsx'
import { LeavesView } from './fleet/leaves.tsx'
import { MapsView } from './fleet/maps.tsx'
import { formatRoute, useNow, useRoute, usePolling } from './hooks.ts'
import type { Route, Polled } from './hooks.ts'
import { useDrafts } from './map/draft.ts'
import { MapView } from './map/map.tsx'
import { MapChoice } from './map-choice.tsx'
import { fetchJson, CHOSEN_MAP, LOST, NO_ACCESS } from './server.ts'
import { Sign } from './signs.tsx'

const EVERY_MS = 1_000
const ACCESS_EVERY_MS = 10_000
const NAMES_EVERY_MS = 30_000

const askStatus = (): Promise<Status> => fetchJson('/v1/status')
const askAccess = (): Promise<Access> => fetchJson('/access')
const askMapNames = (): Promise<string[]> => fetchJson('/maps')
const askMembers = async (): Promise<Member[]> =>
  (await fetchJson<{ members: Member[] }>('/v1/members')).members

export function App() {
  const status = usePolling(askStatus, EVERY_MS)
  const members = usePolling(askMembers, EVERY_MS)
  // Polled, because the next run of the command may have other flags.
  const access = usePolling(askAccess, ACCESS_EVERY_MS)
  const map = status.value?.map
  const { value: names = [], again: refreshNames } = usePolling(askMapNames, NAMES_EVERY_MS)
  useEffect(refreshNames, [map?.name, status.value?.maps?.held])
  const readOnly =
    map?.role === 'reader' ? 'this leaf is a reader of the map' : access.value?.readOnly
  const drafts = useDrafts()
  const [place, go] = useRoute()
  const name = status.value?.name
  useEffect(() => {
    document.title = name === undefined ? 'hearsay' : `${name} · hearsay`
  }, [name])
  return (
    <AnsweredAt.Provider value={status.at ?? 0}>
      <header class="top">
        <h1>
          hearsay <span class="daemon">{name}</span>
        </h1>
        <nav>
          <Tab place={{ view: 'fleet', prefix: '' }} current={place}>
            Fleet
          </Tab>
          {(status.value?.leaves?.listed ?? 0) > 0 && (
            <Tab place={{ view: 'leaves', prefix: '' }} current={place}>
              Leaves
            </Tab>
          )}
          {names.some((one) => one !== DEFAULT_MAP) && (
            <Tab place={{ view: 'maps', prefix: '' }} current={place}>
              Maps
            </Tab>
          )}
          <Tab place={{ view: 'map', prefix: '' }} current={place}>
            Keys
          </Tab>
        </nav>
        {(map !== undefined || CHOSEN_MAP !== null) && (
          <MapChoice current={map} names={names} refreshNames={refreshNames} />
        )}
        {readOnly && <span class="tag">read-only: {readOnly}</span>}
      </header>
      <Outage status={status} />
      <main class={`${status.failure === undefined ? '' : 'stale'} ${readOnly ? 'read-only' : ''}`}>
        {place.view === 'map' ? (
          <MapView {...{ place, go, drafts }} status={status.value} members={members.value ?? []} />
        ) : place.view === 'leaves' ? (
          <LeavesView />
        ) : place.view === 'maps' ? (
          <MapsView />
        ) : (
          status.value !== undefined &&
          members.value !== undefined && (
            <FleetView
              status={status.value}
              members={members.value}
              isOld={status.failure !== undefined}
            />
          )
        )}
      </main>
    </AnsweredAt.Provider>
  )
}

function Tab({ place, current, children }: { place: Route; current: Route; children: string }) {
  const isCurrent = place.view === current.view
  return (
    <a href={formatRoute(place)} aria-current={isCurrent ? 'page' : undefined}>
      {children}
    </a>
  )
}

/** Says that nobody answers, so that what the page shows is old. */
function Outage({ status: { failure, at } }: { status: Polled<Status> }) {
  const now = useNow()
  if (failure === undefined) return null
  const age = at === undefined ? '' : ` What you see is from ${formatTimeSpan(now - at)} ago.`
  const [title, help] =
    failure.code === LOST
      ? ['The web UI has lost its server', `${failure.message} Start it again, and open its link.`]
      : failure.code === NO_ACCESS
        ? ['Access denied', `Open the link that "hearsay web" has printed.`]
        : [
            failure.code === 'NO_SUCH_MAP' ? 'No such map' : 'The daemon does not answer',
            `${failure.message.replace(/\.$/, '')}.`,
          ]
  return (
    <div class="outage" role="alert">
      <Sign level="bad" />
      <p>
        <strong>{title}.</strong> {help}
        {age}
      </p>
    </div>
  )
}
