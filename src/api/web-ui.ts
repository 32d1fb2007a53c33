/** What the server of the web UI answers, besides what it proxies from the daemon. The browser code has the same types. */
import type { SiblingView } from './daemon.ts'

/** The header in which the page names its map, percent-encoded. Without it, the map is that of the command. */
export const MAP_HEADER = 'hearsay-map'

/** What the token of a link is exchanged for. */
export interface Session {
  token: string
}

export interface Access {
  /** Why nothing can be written. */
  readOnly?: string
}

/** With any of these, the rows are the keys under a prefix that meet them all, at any depth. */
export interface RowFilter {
  /** Text in the name, in upper or lower case. */
  search?: string
  /** A condition of `where-json`. */
  where?: string
  /** `true`: only keys with siblings. */
  conflicts?: string
}

/** A line of the list of keys: a key, or a folder of all keys with a common prefix. */
export type Row = FolderRow | KeyRow

export interface FolderRow {
  /** Percent-encoded bytes: the prefix of all its keys. */
  folder: string
  /** The name to show, without the part that the whole list has in common. */
  name: string
  /** How many keys it has, at any depth. Absent if the daemon cannot count. */
  keys?: number
  /** It has more than `keys`. */
  hasMore?: true
}

export interface KeyRow {
  /** Percent-encoded bytes. */
  key: string
  name: string
  kind: SiblingView['kind']
  /** Fields, members or elements. */
  size?: number
  siblings: number
  /** The beginning of the value, on one line. */
  preview: string
  bytes: number
  /** Wall clock of the writer. */
  time: number
  expiresAt?: number
}

export interface Rows {
  rows: Row[]
  /** Percent-encoded bytes: the next rows come after this key. Absent at the end. */
  next?: string
}

/** What has changed within a moment. */
export interface Changes {
  /** Percent-encoded. */
  keys: string[]
  /** There were more than these. */
  more?: true
  /** `waiting`: the daemon has stopped, and the server tries to reach it. `back`: it is there again. */
  notice?: 'waiting' | 'back'
}

export interface Finding {
  check: string
  /** `note`: good to know, but nothing has to be done. */
  level: 'ok' | 'note' | 'problem'
  text: string
}
