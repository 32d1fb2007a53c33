/** Runs `npm run example -- NAME` for each recipe in docs/guides/recipes.md, and each recipe's file alone. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { Terminals, textOf } from '../../harness/terminals.ts'

const RUNNER = path.join(import.meta.dirname, '../../tools/demo/example.js')

/** Lines that show the purpose of the example, in this order. There may be other lines between them. */
const SHOWN: Record<string, string[]> = {
  catalogue: [
    'berlin has written 50000 products in …',
    'berlin has changed every price in …',
    'rome reads the new price now: 12',
    'rome finds the barcode 4017: Product 17',
  ],
  feed: [
    '  anna: We sail tomorrow (40 likes)',
    '  eva: I wait for you in the harbour (0 likes)',
    'the partition heals',
    'berlin:',
    '  anna: We sail tomorrow (60 likes)',
    '  ben: Is there a seat left? (0 likes)',
    '  eva: I wait for you in the harbour (0 likes)',
    'rome:',
    '  anna: We sail tomorrow (60 likes)',
    '  ben: Is there a seat left? (0 likes)',
    '  eva: I wait for you in the harbour (0 likes)',
  ],
  flags: [
    'rome is partitioned; berlin turns the flag on',
    'new-checkout: berlin on, oslo on, rome off',
    'in rome it is still off',
    'new-checkout: berlin on, oslo on, rome on',
  ],
  logs: [
    'read in oslo, when rome is back:',
    '  12:00:00 berlin: order 17 is taken',
    '  12:00:01 rome: order 17 is packed',
    '  12:00:02 oslo: order 17 is paid',
    '  12:00:03 berlin: order 17 is sent',
  ],
  profile: [
    'rome reads: Sailor',
    'berlin reads: Captain',
    'rome does not show that session its past: NOT_HERE_YET',
    'in a new session, rome still reads: Sailor',
    'berlin reads: Sailor, now in Rome (Rome, 8 points)',
    'profiles with conflicts: profiles/anna',
    'both are kept: Captain | Sailor, now in Rome',
    'conflicts that are left: 0',
  ],
  registry: [
    'rome can call: 10.0.0.1:8080, 10.0.0.2:8080',
    'the service in berlin is killed',
    'rome can call: 10.0.0.2:8080',
    'the service in oslo is stopped',
    'rome can call: nobody',
  ],
  seat: ['  ben: sorry, seat 7A is taken', '  seat 7B belongs to anna and ben'],
  sensors: ['  berlin has 100 of 200 readings, …', '  berlin has 300 of 300 readings, …'],
}

/** What each file prints when it runs alone, beside one daemon. */
const ALONE: Record<string, RegExp> = {
  catalogue: /name: 'Tea',\s+price: 3\.5/,
  feed: /^anna: We sail tomorrow \(1 likes\)$/m,
  flags: /^true web-1 on$/m,
  logs: /^[\d:]{8} web-1: order 17 is paid$/m,
  profile: /^Sailor \{\}$/m,
  registry: /^api: 10\.0\.0\.1:8080\napi: nobody$/m,
  seat: /anna: here is your ticket.*\n.*ben: sorry/,
  sensors: /Z 19\.5$/m,
}

describe('documented examples:', () => {
  it('each example has a test and a section in docs/guides/recipes.md', () => {
    const files = readdirSync(path.join(PROJECT_ROOT, 'docs/examples')).filter((file) =>
      file.endsWith('.ts'),
    )
    const names = files.map((file) => path.basename(file, '.ts'))
    assert.deepEqual(names.sort(), Object.keys(SHOWN).sort())
    const page = readFileSync(path.join(PROJECT_ROOT, 'docs/guides/recipes.md'), 'utf8')
    for (const name of names) {
      assert.ok(page.includes(`npm run example -- ${name}\n`), name)
      assert.ok(page.includes(`](../examples/${name}.ts)`), name)
    }
  })

  for (const [name, shown] of Object.entries(SHOWN)) {
    it(`"npm run example -- ${name}" prints the expected output`, async () => {
      const { code, out } = await run(name)
      assert.equal(code, 0, out)
      let from = 0
      for (const line of shown) {
        const text = `\n${line.replace('…', '')}`
        const at = out.indexOf(line.endsWith('…') ? text : `${text}\n`, from)
        assert.notEqual(at, -1, `${line}\nis not in its place in:\n${out}`)
        from = at + text.length
      }
    })
  }

  it('each example compiles and runs as a standalone file', async () => {
    assert.deepEqual(Object.keys(ALONE), Object.keys(SHOWN))
    const terminals = await Terminals.open()
    try {
      await terminals.run({
        language: 'console',
        lines: ['$ hearsayd --name alone', '$ hearsay ready'],
      })
      for (const [name, printed] of Object.entries(ALONE)) {
        const lines = textOf(`docs/examples/${name}.ts`).split('\n')
        assert.match(await terminals.runProgram({ language: 'ts', lines }), printed)
      }
    } finally {
      terminals.close()
    }
  })

  it('"npm run example" lists all examples if the given name is unknown', async () => {
    const { code, out } = await run('bank')
    assert.equal(code, 2)
    assert.match(out, /There is no example bank\.[^]*registry +Service discovery/)
  })
})

function run(name: string): Promise<{ code: number; out: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [RUNNER, name], { cwd: PROJECT_ROOT }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code), out: `${stdout}${stderr}` }),
    )
  })
}
