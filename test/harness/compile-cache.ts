import path from 'node:path'

/**
 * The environment in which the programs of all tests share V8's compile cache. The first one that exits cleanly fills it, and Node
 * checks each entry against its source.
 */
export const COMPILE_CACHE = {
  NODE_COMPILE_CACHE: path.resolve(import.meta.dirname, '../../compile-cache'),
}
