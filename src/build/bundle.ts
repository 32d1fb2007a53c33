/**
 * Runs after the compiler in `npm run build`: puts each program, with everything that it needs, into a few files in
 * `dist/program`. Then it builds the client as CommonJS, the web UI and the help topics.
 *
 * A daemon loads some 900 modules. Two thirds of the CPU time of its start went into finding, reading and linking
 * them, and a bundle saves most of that. Only the tests use V8's compile cache: it is code in a directory that the user can
 * write, which root must not trust. With `node --enable-source-maps bin/hearsayd` stack traces name the source files.
 *
 * A process keeps the text of its program in memory, with two bytes for each character if a single one is not Latin-1. So
 * comments are left out, and licences are in files of their own. Names stay, and lines are short, for stack traces.
 *
 * What is imported dynamically stays in separate files, and is loaded when it is needed. Machine code cannot be bundled:
 * classic-level, crc32 and Lua come from `node_modules`. Programs that use hearsay as a library load `dist/src` and their own
 * packages.
 *
 * `hearsay` is one file with the commands for keys (`cli/key-program.ts`), because each chunk takes a millisecond or two
 * to load. Its other commands share their chunks with the daemon.
 */
import { readdir, rm } from 'node:fs/promises'
import path from 'node:path'
import { build } from 'esbuild'
import type { BuildOptions } from 'esbuild'
import { HELP_DIR } from '../cli/topics/index.ts'
import {
  externalImportsPlugin,
  requireBuiltinsPlugin,
  noSideEffectsPlugin,
} from './bundle-plugins.ts'
import { bundleCommonJs } from './commonjs.ts'
import { writeHelpTopics } from './help-topics.ts'
import { bundlePage } from './page.ts'
import { removeStaleOutputs } from './stale.ts'
import { UNBUNDLED } from './unbundled.ts'

/** This file runs in dist/src/build. */
const DIST = path.resolve(import.meta.dirname, '../..')
const OUT = path.join(DIST, 'program')
/** `store/level-salvage.ts` starts the last one, so it must be beside its starter in both forms. */
const PROGRAMS = ['cli/hearsayd', 'store/level-trial']

/** Packages in CommonJS load Node's modules with `require`, which does not exist in an ES module. */
const REQUIRE =
  "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);"

const OPTIONS = {
  outdir: OUT,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  // Many packages contain both forms, and only ES modules can be reduced to the parts that are used.
  mainFields: ['module', 'main'],
  external: UNBUNDLED,
  banner: { js: REQUIRE },
  minifyWhitespace: true,
  lineLimit: 120,
  legalComments: 'linked',
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
  metafile: true,
} satisfies BuildOptions

/** Returns the files that it has written. */
async function bundle(
  entries: string[],
  options: Pick<BuildOptions, 'splitting' | 'plugins'>,
): Promise<string[]> {
  const entryPoints = entries.map((file) => ({ in: file, out: path.basename(file, '.js') }))
  const { metafile } = await build({ ...OPTIONS, ...options, entryPoints })
  return Object.keys(metafile.outputs).map((file) => path.resolve(file))
}

const compiledPath = (name: string): string => path.join(DIST, 'src', `${name}.js`)

removeStaleOutputs(path.dirname(DIST), DIST)
const lazy = new Set<string>()
const ofCommand = await bundle([compiledPath('cli/hearsay')], {
  plugins: [
    requireBuiltinsPlugin(/^node:/),
    externalImportsPlugin(lazy),
    noSideEffectsPlugin(path.join(DIST, 'src', 'core')),
  ],
})
const shared = await bundle([...PROGRAMS.map(compiledPath), ...[...lazy].sort()], {
  splitting: true,
  // Each module that is loaded like this is a chunk.
  plugins: [requireBuiltinsPlugin(/^node:http$/)],
})

// The name of a file depends on its content, so files of an earlier build must be removed. They are removed last, and
// unchanged files stay: a daemon that runs from this directory still finds what it has not loaded yet.
const written = new Set([...ofCommand, ...shared])
for (const name of await readdir(OUT)) {
  const file = path.join(OUT, name)
  if (!written.has(file)) await rm(file)
}

await bundleCommonJs(path.join(DIST, 'src'))
await bundlePage(path.dirname(DIST), path.join(DIST, 'page'))
writeHelpTopics(path.join(path.dirname(DIST), 'docs'), HELP_DIR)
