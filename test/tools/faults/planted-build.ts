/** A copy of the build, with the faults of the whole shell in it. */
import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { transformSync } from 'esbuild'
import { PROJECT_ROOT } from '../../harness/test-daemon.ts'
import { plant } from './plant.ts'
import type { Fault } from './plant.ts'
import { makeTmpDir, sandboxed } from './sandbox.ts'

/** The core has `npm run mutations`, the web UI runs in a browser, and the build is not shipped. */
const NOT_SHELL = /^src\/(core|web-ui|build)\//
const NOT_OF_SHELL =
  /^test\/(unit\/core|harness|simulation|tools\/(fuzz|mutations|faults)|integration\/net\/dissemination)/
/** The path is absolute, because some tests run a copy of `dist/src`. */
const SWITCH_MODULE = path.join(PROJECT_ROOT, 'dist/test/tools/faults/switch.js')

export function makePlantedBuild(build: string): Fault[] {
  cpSync(path.join(PROJECT_ROOT, 'dist'), build, { recursive: true })
  const shell = filesIn('src', '.ts').filter((file) => !NOT_SHELL.test(file))
  const all = shell.flatMap((file) => {
    const source = readFileSync(path.join(PROJECT_ROOT, file), 'utf8')
    const { code, faults } = plant(file, source, SWITCH_MODULE)
    const compiled = transformSync(code, { loader: 'ts', target: 'node26', sourcefile: file }).code
    const linked = compiled.replaceAll(/("\.\.?\/[\w./-]+)\.ts"/g, '$1.js"')
    writeFileSync(path.join(build, compiledName(file)), linked)
    return faults
  })
  const bundle = sandboxed(build, makeTmpDir(build), 'src/build/bundle.js', '--bind')
  execFileSync('bwrap', bundle, { stdio: 'inherit' })
  return all
}

export function testFiles(): string[] {
  return filesIn('test', '.test.ts').filter((file) => !NOT_OF_SHELL.test(file))
}

export function compiledName(file: string): string {
  return file.replace(/\.ts$/, '.js')
}

function filesIn(folder: string, ending: string): string[] {
  return readdirSync(path.join(PROJECT_ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => path.join(folder, name))
    .toSorted()
}
