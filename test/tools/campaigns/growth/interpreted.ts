/**
 * Loaded into a daemon before its program. V8 then only interprets it and compiles nothing, so that the heap contains only
 * what the daemon keeps.
 *
 * In a process with a little of every kind of work, V8 continues to compile for hours: each function is compiled when it
 * has run often enough. Its code, and the information that V8 needs to discard it again, look like growth. For the same
 * reason, feedback is kept from the first call on instead of the eighth, and bytecode is not discarded.
 */
import { setFlagsFromString } from 'node:v8'

const FLAGS = [
  '--no-opt',
  '--no-maglev',
  '--no-sparkplug',
  '--no-lazy-feedback-allocation',
  '--no-flush-bytecode',
]

for (const flag of FLAGS) setFlagsFromString(flag)
