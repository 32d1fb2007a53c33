/** Chooses among the maps that the daemon holds. The browser searches the names, so there may be a thousand. */
import { useEffect } from 'preact/hooks'
import type { MapStatus } from '../api/daemon.ts'
import { DEFAULT_MAP } from '../api/maps.ts'
import { usePolling } from './hooks.ts'
import { fetchJson, CHOSEN_MAP } from './server.ts'

const EVERY_MS = 30_000

const askNames = (): Promise<string[]> => fetchJson('/maps')

/** The page is loaded again, so that nothing of the earlier map stays. */
const addressIn = (map: string): string =>
  `/?map=${encodeURIComponent(map)}${location.hash.split('/', 1)[0]}`

/** `current` is absent if the chosen map does not answer. */
export function MapChoice({ current }: { current: MapStatus | undefined }) {
  const { value: names = [], again } = usePolling(askNames, EVERY_MS)
  const [first] = names
  const isNotHeld = current !== undefined && current.role === undefined
  useEffect(() => {
    if (isNotHeld && first !== undefined) location.replace(addressIn(first))
  }, [isNotHeld, first])
  if (names.every((name) => name === current?.name))
    return first === undefined || first === DEFAULT_MAP ? null : <strong>{first}</strong>
  return (
    <label class="map-choice">
      <strong>{current?.name ?? CHOSEN_MAP}</strong>
      <input
        type="search"
        list="maps"
        aria-label="Choose another map"
        placeholder="choose another map"
        onFocus={again}
        onChange={({ currentTarget: { value } }) => {
          if (names.includes(value)) location.assign(addressIn(value))
        }}
      />
      <datalist id="maps">
        {names.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </label>
  )
}
