/**
 * Moves the wall clock of the process that preloads this file (`node --import`), and of no other, by the number of
 * milliseconds in the file CLOCK_OFFSET_FILE, also while it runs. Monotonic time does not change. So for the process, a
 * machine that has slept looks the same as one whose clock was set forward.
 */
import { readFileSync } from 'node:fs'

const POLL_MS = 20

const file = process.env['CLOCK_OFFSET_FILE'] ?? ''
const now = Date.now
let offset = 0

function look(): void {
  try {
    offset = Number(readFileSync(file, 'utf8'))
  } catch {
    offset = 0
  }
}

look()
setInterval(look, POLL_MS).unref()
Date.now = () => now() + offset
