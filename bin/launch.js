/** Runs a program of the build. Where the build or its packages are missing, it says what to type. */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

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
