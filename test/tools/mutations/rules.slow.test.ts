/** Each mutation of a rule finds the place that it changes. Otherwise it would count as not noticed. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { transformSync } from 'esbuild'
import { hasFeatures } from '../../simulation/batch.ts'
import { MUTATIONS } from './all.ts'
import { withCopy } from './mutant.ts'
import type { Mutation } from './rules.ts'

const CORE = new URL('../../../src/core/', import.meta.url)
const OXLINT = fileURLToPath(new URL('../../../../node_modules/.bin/oxlint', import.meta.url))
const SEEDS = Array.from({ length: 50_000 }, (_, index) => index + 1)
const NO_UNDEF = {
  categories: { correctness: 'off' },
  env: { builtin: true, 'shared-node-browser': true },
  rules: { 'no-undef': 'error' },
}

/** The code of the files that a mutant changes. Throws unless each edit finds its place exactly once. */
function applyEdits(mutation: Mutation): string[] {
  const mutated = new Map<string, string>()
  for (const { file, find, replace } of [mutation, ...(mutation.also ?? [])]) {
    const code = mutated.get(file) ?? readFileSync(new URL(file, CORE), 'utf8')
    const places = code.split(find).length - 1
    assert.equal(places, 1, `its text occurs ${places} times in ${file}`)
    mutated.set(
      file,
      code.replace(find, () => replace),
    )
  }
  return [...mutated.values()]
}

describe('the copy that takes the mutations', () => {
  it('runs the simulator', async () => {
    const args = ['test/simulation/simulate.js', '--replay', '1']
    const { status, stderr } = await withCopy(fileURLToPath(new URL('../..', CORE)), async (cwd) =>
      spawnSync(process.execPath, args, { cwd, stdio: ['ignore', 'ignore', 'pipe'] }),
    )
    assert.equal(status, 0, String(stderr))
  })
})

describe('each patch for mutation testing', () => {
  it('still matches the compiled code, and yields valid JavaScript', () => {
    const stale = MUTATIONS.flatMap((mutation) => {
      try {
        // A mutant that names a private member which was renamed would fail to load, and count as caught.
        for (const code of applyEdits(mutation)) transformSync(code, { logLevel: 'silent' })
        return []
      } catch (error) {
        return [`${mutation.name}: ${String(error)}`]
      }
    })
    assert.deepEqual(stale, [])
  })

  it('asks for features that some seed has, or its search would never end', () => {
    const impossible = MUTATIONS.filter(
      ({ features = [] }) => !SEEDS.some((seed) => hasFeatures(seed, features)),
    )
    assert.deepEqual(
      impossible.map(({ name }) => name),
      [],
    )
  })

  it('uses no undefined identifier, which would crash the mutant before it breaks its rule', () => {
    const cwd = mkdtempSync(path.join(tmpdir(), 'hearsay-patches-'))
    try {
      writeFileSync(path.join(cwd, '.oxlintrc.json'), JSON.stringify(NO_UNDEF))
      for (const mutation of MUTATIONS)
        for (const [at, code] of applyEdits(mutation).entries())
          writeFileSync(path.join(cwd, `${mutation.name}.${at}.mjs`), code)
      const lint = spawnSync(OXLINT, ['--format', 'unix'], { cwd, encoding: 'utf8' })
      assert.equal(lint.status, 0, lint.stdout + lint.stderr)
    } finally {
      rmSync(cwd, { recursive: true, force: true })
    }
  })
})
