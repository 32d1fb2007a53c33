/** The limit of the old generation, in real processes of the Node that runs the tests. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { IS_KNOWN_V8 } from '../../../src/memory/heap-limit.ts'

const MODULE = new URL('../../../src/memory/heap-limit.js', import.meta.url).href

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
      const least = IS_KNOWN_V8 ? byDefault - 1 : byDefault / 3
      assert.ok(computed >= least && computed <= byDefault + 1, `${computed} and ${byDefault} MiB`)
    })
  }

  it('is no more than the default under a V8 that is not known yet', () => {
    const later = 'data:text/javascript,Object.defineProperty(process.versions,"v8",{value:"99.0"})'
    const [computed, byDefault] = limits(['--import', later])
    assert.ok(computed > byDefault / 3 && computed < byDefault, `${computed} and ${byDefault} MiB`)
  })

  it('comes from NODE_OPTIONS, unless the command line overrides it', () => {
    assert.equal(limits([], '--no-warnings --max_old_space_size=48')[0], 48)
    assert.equal(limits(['--max-old-space-size=64'], '--max-old-space-size=48')[0], 64)
  })
})
