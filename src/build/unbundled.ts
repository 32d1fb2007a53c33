/** Packages with machine code or WebAssembly. The programs load them from `node_modules`. */
export const UNBUNDLED = ['classic-level', '@node-rs/crc32', 'lua-redis-wasm']
