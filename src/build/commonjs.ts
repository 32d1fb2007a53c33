/**
 * `hearsay/client` and `hearsay/testing` as CommonJS, for loaders that cannot require an ES module, such as that of Jest. Node and
 * bundlers can, and take the ES modules by the conditions `module-sync` and `module`, so a program has only one `HearsayError`.
 */
import path from 'node:path'
import { build } from 'esbuild'
import type { Plugin } from 'esbuild'

const sharedClient: Plugin = {
  name: 'shared-client',
  setup(build) {
    build.onResolve({ filter: /^\.\.\/client\/index\.js$/ }, () => ({
      path: '../client/index.cjs',
      external: true,
    }))
  },
}

/** Writes an index.cjs beside each index.js. `compiled` is dist/src. */
export async function bundleCommonJs(compiled: string): Promise<void> {
  await build({
    entryPoints: ['client', 'testing'].map((name) => path.join(compiled, name, 'index.js')),
    outdir: compiled,
    outExtension: { '.js': '.cjs' },
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    define: { 'import.meta.dirname': '__dirname' },
    plugins: [sharedClient],
    logLevel: 'warning',
  })
}
