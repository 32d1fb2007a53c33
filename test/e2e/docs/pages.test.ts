/** Runs the commands, requests and programs on the pages with real daemons. They do what the pages say. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { blocksOf, Terminals, textOf } from '../../harness/terminals.ts'
import { PROJECT_ROOT, skipBecause } from '../../harness/daemons.ts'
import { routesOf } from '../../harness/description.ts'
import { Postgres, postgresBin } from '../../harness/postgres.ts'

/** The languages of the blocks that are run. */
const RUN = ['console', 'ts', 'python']
/** Their commands need machines of their own, which `npm run campaign -- remote` has. */
const RUN_ELSEWHERE = ['docs/guides/remote.md']
/** Their reader has a PostgreSQL that `psql` reaches without arguments. */
const WITH_POSTGRES = ['docs/guides/tutorial.md', 'docs/guides/shops.md']
/** These pages use the fleet that another page has started, so they run after it, in this order. */
const CONTINUED_BY: Record<string, string[]> = {
  'docs/operating/setup.md': ['membership', 'backup', 'monitoring'].map(
    (name) => `docs/operating/${name}.md`,
  ),
}
const PAGES = [
  'README.md',
  ...readdirSync(path.join(PROJECT_ROOT, 'docs'), { encoding: 'utf8', recursive: true }).map(
    (name) => `docs/${name}`,
  ),
].filter(
  (page) =>
    page.endsWith('.md') &&
    !RUN_ELSEWHERE.includes(page) &&
    !Object.values(CONTINUED_BY).flat().includes(page) &&
    blocksOf(page).some(({ language }) => RUN.includes(language)),
)

describe('documentation:', function () {
  let terminals: Terminals | undefined
  let postgres: Postgres | undefined
  afterEach(async () => {
    terminals?.close()
    terminals = undefined
    await postgres?.close()
    postgres = undefined
  })

  /** Returns the variables that lead to it. */
  async function startPostgres(test: Mocha.Context): Promise<NodeJS.ProcessEnv> {
    if (postgresBin() === undefined) skipBecause(test, 'needs PostgreSQL')
    postgres = await Postgres.create()
    return {
      PATH: `${process.env['PATH']}:${postgresBin()}`,
      PGHOST: '127.0.0.1',
      PGPORT: `${postgres.port}`,
      PGUSER: 'postgres',
    }
  }

  for (const page of PAGES) {
    it(`the commands and programs in ${page} behave as documented`, async function () {
      if (process.platform !== 'linux') skipBecause(this, 'needs the addresses 127.0.0.2 and up')
      for (const program of ['curl', 'python3']) {
        if (spawnSync(program, ['--version']).status !== 0) skipBecause(this, `needs ${program}`)
      }
      terminals = await Terminals.open(
        WITH_POSTGRES.includes(page) ? await startPostgres(this) : {},
      )
      const blocks = [page, ...(CONTINUED_BY[page] ?? [])].flatMap(blocksOf)
      for (const block of blocks) {
        if (block.language === 'console') await terminals.run(block)
        if (block.language === 'ts') await terminals.runProgram(block)
        if (block.language === 'python') await terminals.runPython(block)
      }
    })
  }

  it('the quick start in README.md also works in a single terminal', async () => {
    const commands = [...textOf('README.md').matchAll(/^\$ (.*)/gm)].map((found) => found[1]!)
    const [a, b, exported, put, get] = commands
    assert.match(exported!, /^export /)
    terminals = await Terminals.open()
    const out = await terminals.printed([a!, exported!, b!, put!, get!])
    assert.equal(out.trim(), 'hello')
  })

  it('docs/reference/http.md lists every endpoint of the daemon', async function () {
    if (spawnSync('curl', ['--version']).status !== 0) skipBecause(this, 'needs curl')
    terminals = await Terminals.open()
    const asked = 'curl --silent --unix-socket a/hearsay.sock http://localhost/v1/openapi.json'
    const out = await terminals.printed(['hearsayd --data a', asked])
    const { paths } = JSON.parse(out) as { paths: Record<string, object> }
    const page = textOf('docs/reference/http.md')
    const missing = routesOf(paths).flatMap(([path]) => (page.includes(path) ? [] : [path]))
    assert.ok(Object.keys(paths).length > 10)
    assert.deepEqual(missing, [])
  })
})
