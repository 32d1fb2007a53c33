/** How the events of a watch are delimited: as NDJSON, or as Server-Sent Events. */
import type { WatchEvent } from '../../api/daemon.ts'
import { EVENT_STREAM, NDJSON } from './headers.ts'
import { errorBody, formatStreamError } from './http-errors.ts'

export interface Framing {
  type: string
  heartbeat: string
  /** The text before the JSON of an event. */
  opening(event: WatchEvent): string
  closing: string
  failure(error: unknown): string
}

export const LINES: Framing = {
  type: NDJSON,
  heartbeat: '\n',
  opening: () => '',
  closing: '\n',
  failure: formatStreamError,
}

/**
 * The id where there is no cursor to resume at: the watch then sends every key. An empty id would
 * not do, because a client then sends no Last-Event-ID, and would silently miss changes.
 */
const NO_CURSOR = 'anew'

export const SERVER_SENT_EVENTS: Framing = {
  type: EVENT_STREAM,
  heartbeat: ':\n\n',
  opening({ notice, cursor }) {
    const id = cursor ?? (notice === 'anew' || notice === 'caught-up' ? NO_CURSOR : undefined)
    return `${formatEventField('event', notice)}${formatEventField('id', id)}data: `
  },
  closing: '\n\n',
  // EventSource has the name `error` for a lost connection.
  failure: (error) => `event: failure\ndata: ${JSON.stringify(errorBody(error))}\n\n`,
}

function formatEventField(name: string, value: string | undefined): string {
  return value === undefined ? '' : `${name}: ${value}\n`
}

/** Only a request that accepts nothing else gets events: others have always got NDJSON. */
export function acceptsOnlyEventStream(accept = ''): boolean {
  return /^text\/event-stream *(?:;[^,]*)?$/i.test(accept)
}

/** Where a stream of events begins. It always has notices, so a client has an id from the start. */
export function resolveResumeCursor(lastEventId = '', after = 'now'): string {
  if (lastEventId === '') return after
  return lastEventId === NO_CURSOR ? '' : lastEventId
}
