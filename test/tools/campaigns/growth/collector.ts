/**
 * Loaded into a daemon before its program. At SIGUSR2 it collects all garbage and returns free pages, so that memory in use
 * can be told from memory that V8 has not collected yet.
 *
 * It uses the method of heap profilers. A collection that a program requests with `gc()` does not compact the heap. One
 * every few seconds would move everything in progress to the old part of the heap, and the half-empty pages would look like
 * growth.
 */
import { Session } from 'node:inspector'

const session = new Session()
session.connect()
process.on('SIGUSR2', () => session.post('HeapProfiler.collectGarbage'))
