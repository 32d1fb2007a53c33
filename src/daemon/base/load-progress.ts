/** Gets a message for each batch of records that a start reads from a store, of any map in this process. */
import { channel } from 'node:diagnostics_channel'

export const loadProgress = channel('hearsay:load-progress')
