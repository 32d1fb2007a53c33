import path from 'node:path'

/**
 * The environment in which the processes of all tests share V8's compile cache. The first one that exits cleanly fills it, and Node
 * checks each entry against its source. Each program has its own, because the daemon sets options of V8: it would reject and
 * rewrite the entries of the chunks that it shares with the command.
 */
export function compileCacheOf(program: 'hearsay' | 'hearsayd'): { NODE_COMPILE_CACHE: string } {
  return { NODE_COMPILE_CACHE: path.resolve(import.meta.dirname, '../../compile-cache', program) }
}
