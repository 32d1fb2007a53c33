/** The npm package `hearsay-client`: `hearsay/client` with its types, and without dependencies. */
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { buildSync } from 'esbuild'
import { PACKAGE_ROOT } from '../../package-root.ts'

const COMPILED = path.join(PACKAGE_ROOT, 'dist/src')
const IMPORT = /(from |import\()(['"])([^'"]+)\2/g

const README = `# hearsay-client

The client of the key-value daemon hearsay. It is \`hearsay/client\` without the daemon.

\`\`\`js
import { connect } from 'hearsay-client'

const map = await connect()
await map.put('greeting', 'hello')
console.log(await map.get('greeting'))
\`\`\`

The manual is \`docs/reference/node.md\` of hearsay. The types need \`@types/node\`.
`

/** Builds the package in the empty directory `tree`, and returns the path of its tarball in `out`. */
export function buildClientPackage(tree: string, out: string): string {
  const { version, license, engines } = JSON.parse(
    readFileSync(path.join(PACKAGE_ROOT, 'package.json'), 'utf8'),
  ) as Record<string, unknown>
  const entryPoints = [path.join(COMPILED, 'client/index.js')]
  const outfile = path.join(tree, 'index.mjs')
  buildSync({
    entryPoints,
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
  })
  copyFileSync(path.join(COMPILED, 'client/index.cjs'), path.join(tree, 'index.cjs'))
  copyDeclarations(path.join(tree, 'types'))
  writeFileSync(path.join(tree, 'index.d.mts'), "export * from './types/client/index.js'\n")
  const manifest = {
    name: 'hearsay-client',
    version,
    description: 'The client of the key-value daemon hearsay, without dependencies',
    license,
    engines,
    main: './index.cjs',
    types: './types/client/index.d.ts',
    exports: {
      import: { types: './index.d.mts', default: './index.mjs' },
      default: { types: './types/client/index.d.ts', default: './index.cjs' },
    },
  }
  writeFileSync(path.join(tree, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`)
  writeFileSync(path.join(tree, 'README.md'), README)
  copyFileSync(path.join(PACKAGE_ROOT, 'LICENSE'), path.join(tree, 'LICENSE'))
  const args = ['pack', '--loglevel=error', '--pack-destination', out]
  return path.join(out, execFileSync('npm', args, { cwd: tree, encoding: 'utf8' }).trim())
}

/** Copies the declarations that those of the client import. Throws if one needs a package. */
function copyDeclarations(target: string): void {
  const files = new Set(['client/index.d.ts'])
  for (const file of files) {
    const follow = (whole: string, keyword: string, _quote: string, name: string): string => {
      if (name.startsWith('node:')) return whole
      if (!name.startsWith('.')) throw new Error(`the types of the client need ${name}, in ${file}`)
      files.add(path.join(path.dirname(file), name.replace(/\.ts$/, '.d.ts')))
      return `${keyword}'${name.replace(/\.ts$/, '.js')}'`
    }
    // Without private members the classes are structural types, which a client of `hearsay/testing` fits too.
    const text = readFileSync(path.join(COMPILED, file), 'utf8').replaceAll(/^ *#private;\n/gm, '')
    mkdirSync(path.dirname(path.join(target, file)), { recursive: true })
    writeFileSync(path.join(target, file), text.replaceAll(IMPORT, follow))
  }
}
