/** Maps and leaves. A member holds every map. A leaf holds only those that the roster grants it, and talks only to members. */

/** The map that every fleet has, and that is meant if none is named. */
export const DEFAULT_MAP = 'default'

/** Stands for the own map of a leaf, so that all devices can have the same settings. No map has this name. */
export const OWN_MAP = 'own'

export type MapAccess = 'read' | 'write'

/** What a daemon is to one map: a member, or a leaf that may write it or only read it. */
export type MapRole = 'member' | 'writer' | 'reader'

/** The name of a daemon or of a map. */
export const NAME = /^[\p{L}\p{N}._-]{1,64}$/u

/** Whether a named map may have this name. Its name is also a segment of a URL. */
export function isMapName(name: string): boolean {
  return NAME.test(name) && ![DEFAULT_MAP, OWN_MAP, '.', '..'].includes(name)
}

/** A pattern is a name, or a prefix with one `*` at its end. */
export function isMapPattern(text: string): boolean {
  return text === '*' || NAME.test(text.replace(/\*$/, ''))
}

export function matchesMapPattern(pattern: string, name: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
}
