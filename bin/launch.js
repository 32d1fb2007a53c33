/** Runs a program of the build. Where the build or its packages are missing, it says what to type. */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** npm only warns of `engines`, and an older Node would fail at some later call. */
const NODE_MIN = 26

/** Packages with machine code: the build contains all others, except Lua, which only scripts need. */
const PACKAGES = ['classic-level', '@node-rs/crc32']

function missing(program) {
  try {
    for (const name of PACKAGES) import.meta.resolve(name)
  } catch {
    return { what: 'its packages are not installed', type: 'npm ci' }
  }
  return existsSync(program) ? undefined : { what: 'it is not built yet', type: 'npm run build' }
}

export async function launch(name) {
  if (Number.parseInt(process.versions.node, 10) < NODE_MIN) {
    process.stderr.write(`${name}: it needs Node ${NODE_MIN}, and this is ${process.version}\n`)
    process.exitCode = 1
    return
  }
  const program = new URL(`../dist/program/${name}.js`, import.meta.url)
  const lack = missing(program)
  if (lack === undefined) {
    await import(program.href)
    return
  }
  const root = fileURLToPath(new URL('..', import.meta.url))
  process.stderr.write(`${name}: ${lack.what}. In ${root} type: ${lack.type}\n`)
  process.exitCode = 1
}
