/** Maps and leaves. A member holds every map. A leaf holds only those that the roster grants it, and talks only to members. */

/** The map that every fleet has, and that is meant if none is named. */
export const DEFAULT_MAP = 'default'

/** Stands for the own map of a leaf, so that all devices can have the same settings. No map has this name. */
export const OWN_MAP = 'own'

export type MapAccess = 'read' | 'write'

/** What a daemon is to one map: a member, or a leaf that may write it or only read it. */
export type MapRole = 'member' | 'writer' | 'reader'
