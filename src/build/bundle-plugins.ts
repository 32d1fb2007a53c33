/** Plugins of esbuild that shorten the start of the programs. */
import path from 'node:path'
import type { Plugin } from 'esbuild'

/**
 * Loads modules of Node with `require`. An `import` evaluates all their lazy exports: for
 * `node:http` that loads undici, which takes longer than the start of Node.
 */
export function requireBuiltinsPlugin(filter: RegExp): Plugin {
  return {
    name: 'required-builtins',
    setup(build) {
      build.onResolve({ filter }, ({ path: name, kind }) =>
        kind === 'import-statement' ? { path: name, namespace: 'builtin' } : undefined,
      )
      build.onLoad({ filter: /^/, namespace: 'builtin' }, ({ path: name }) => ({
        contents: `module.exports = require('${name}')`,
      }))
    },
  }
}

/**
 * Leaves out what is imported dynamically, and adds its files to `found`. Another build must make
 * them entry points. They then have their own copy of each module, so `instanceof` and module state
 * do not work across such an import.
 */
export function externalImportsPlugin(found: Set<string>): Plugin {
  return {
    name: 'external-dynamic-imports',
    setup(build) {
      build.onResolve({ filter: /^\./ }, ({ path: name, kind, resolveDir }) => {
        if (kind !== 'dynamic-import') return undefined
        found.add(path.resolve(resolveDir, name))
        return { path: `./${path.basename(name)}`, external: true }
      })
    },
  }
}

/** Lets esbuild drop a module of this directory, with all its imports, if no export of it is used. */
export function noSideEffectsPlugin(directory: string): Plugin {
  return {
    name: 'without-side-effects',
    setup(build) {
      build.onResolve({ filter: /^\./ }, ({ path: name, resolveDir }) => {
        const file = path.resolve(resolveDir, name)
        return file.startsWith(directory + path.sep)
          ? { path: file, sideEffects: false }
          : undefined
      })
    },
  }
}
