/** The maps that the roster gives a daemon. */
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { MapSource } from './hosted-maps.ts'

/** Those of a daemon without a roster. */
export const ONLY_DEFAULT: MapSource = {
  roles: () => new Map([[DEFAULT_MAP, 'member']]),
  ownMap: () => undefined,
  whyNotHeld: (name) => `there is no map ${name}: "hearsay map list" shows the maps`,
  open: (name) => Promise.reject(new TypeError(`there is no map ${name}`)),
  sweep: () => Promise.resolve(),
}
