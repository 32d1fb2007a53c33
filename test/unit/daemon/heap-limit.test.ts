/** The limit of the old generation, in real processes of the Node that runs the tests. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'

const MODULE = new URL('../../../src/daemon/memory/heap-limit.js', import.meta.url).href

/** In MiB: what is computed, and the default that Node itself reports for a worker thread. */
function limits(flags: string[], NODE_OPTIONS = ''): [computed: number, byDefault: number] {
  const program = `import('${MODULE}').then(({ oldGenerationLimit }) => {
    const worker = new worker_threads.Worker('setTimeout(() => {}, 60_000)', { eval: true })
    worker.on('online', () => {
      console.log([oldGenerationLimit() / 2 ** 20, worker.resourceLimits.maxOldGenerationSizeMb])
      process.exit()
    })
  })`
  const env = { NODE_OPTIONS }
  const said = execFileSync(process.execPath, [...flags, '-e', program], { env, encoding: 'utf8' })
  return JSON.parse(said) as [number, number]
}

describe("the heap limit of V8's old generation", () => {
  for (const flags of [[], ['--max-semi-space-size=100']]) {
    it(`equals Node's default when run with ${flags.join(' ') || 'no flags'}`, () => {
      const [computed, byDefault] = limits(flags)
      assert.ok(Math.abs(computed - byDefault) <= 1, `${computed} and ${byDefault} MiB`)
    })
  }

  it('comes from NODE_OPTIONS, unless the command line overrides it', () => {
    assert.equal(limits([], '--no-warnings --max_old_space_size=48')[0], 48)
    assert.equal(limits(['--max-old-space-size=64'], '--max-old-space-size=48')[0], 64)
  })
})
