/** A copy of the compiled core and simulator with the core's own assertions switched off, which takes one mutation at a time. */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Edit, Mutation } from './rules.ts'

/** The simulator reads the recorded data of old releases from `test`. */
const LINKED = ['package.json', 'node_modules', 'test']
/** A broken rule must be noticed from outside, not by an assertion of the core. */
const INVARIANT: Edit = { file: 'base/invariant.js', find: 'if (!holds)', replace: 'if (false)' }

/** Runs `work` with the directory of the copy; `root` is that of the original build. */
export async function withCopy<T>(root: string, work: (build: string) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(path.join(tmpdir(), 'hearsay-mutant-'))
  const build = path.join(directory, 'dist')
  try {
    cpSync(root, build, { recursive: true })
    for (const name of LINKED) symlinkSync(path.join(root, '..', name), path.join(directory, name))
    edit(build, INVARIANT)
    return await work(build)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** The copy has the mutation while `work` runs. */
export async function withMutation<T>(
  build: string,
  mutation: Mutation,
  work: () => Promise<T>,
): Promise<T> {
  const undos = [mutation, ...(mutation.also ?? [])].map((one) => edit(build, one))
  try {
    return await work()
  } finally {
    for (const undo of undos.toReversed()) undo()
  }
}

function edit(build: string, { file, find, replace }: Edit): () => void {
  const target = path.join(build, 'src', 'core', file)
  const code = readFileSync(target, 'utf8')
  const parts = code.split(find)
  if (parts.length !== 2) {
    throw new Error(`"${find.trim()}" stands ${parts.length - 1} times in ${file}, not once`)
  }
  writeFileSync(target, parts.join(replace))
  return () => writeFileSync(target, code)
}
