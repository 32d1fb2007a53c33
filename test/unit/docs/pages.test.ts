/** Links and commands on the pages exist, and every rule that the code cites has its entry. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { program } from '../../../src/cli/program.ts'
import { VERSION } from '../../../src/version.ts'
import { VERSIONS } from '../../compat/released/releases.ts'
import { anchorsOf } from '../../harness/anchors.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'

const read = (file: string): string => readFileSync(path.join(PROJECT_ROOT, file), 'utf8')
const filesOf = (folder: string, ending: string): string[] =>
  readdirSync(path.join(PROJECT_ROOT, folder), { encoding: 'utf8', recursive: true })
    .filter((name) => name.endsWith(ending))
    .map((name) => path.join(folder, name))

/** The first letter of a rule says which part of the protocol it belongs to. */
const RULE_LETTERS = 'AEFKLNORSV'
const RULE = `[${RULE_LETTERS}][1-9]\\d?`
const NAMED_RULE = new RegExp(`\\b${RULE} [a-z]+(?:-[a-z]+)+`, 'g')

describe('documentation pages', () => {
  const pages = ['README.md', 'CHANGELOG.md', ...filesOf('docs', '.md')]

  const { files: packed } = JSON.parse(read('package.json')) as { files: string[] }
  const isPacked = (file: string): boolean =>
    packed.some((entry) => file === entry || file.startsWith(`${entry}/`))

  for (const page of pages) {
    it(`have no broken link in ${page}, in the repository or the installed package`, () => {
      // Not what only looks like a link, in code.
      const prose = read(page).replaceAll(/^```.*?^```$/gms, '')
      for (const [, target = ''] of prose.matchAll(/(?:\]\(|\bsrc(?:set)?=")([^)"\s]+)/g)) {
        if (/^https?:/.test(target)) continue
        const [file = '', anchor] = target.split('#')
        const led = file === '' ? page : path.join(path.dirname(page), file)
        assert.ok(existsSync(path.join(PROJECT_ROOT, led)), `${target}: no such file`)
        assert.ok(isPacked(led), `${target}: not in the package`)
        if (anchor !== undefined)
          assert.ok(anchorsOf(led).has(anchor), `${target}: no such heading`)
      }
    })
  }

  it('name only source files that exist', () => {
    const missing = pages.flatMap((page) =>
      [...read(page).matchAll(/`((?:src|test)\/[\w./-]+)`/g)]
        .filter(([, file = '']) => !existsSync(path.join(PROJECT_ROOT, file)))
        .map(([named]) => `${page}: ${named}`),
    )
    assert.deepEqual(missing, [])
  })

  it('name only functions that exist in the cited files when they describe the write path', () => {
    const rows = /^\| \d+ +\| `(?:\w+\.)?([#\w]+)` +\| `(src\/\S+)`/gm
    const steps = [...read('docs/internals/architecture.md').matchAll(rows)]
    assert.ok(steps.length > 10)
    for (const [, name, file] of steps) assert.ok(read(file!).includes(name!), `${name} in ${file}`)
  })

  it('define every numbered protocol rule that the code cites', () => {
    // A rule is defined by a heading, a row of a table, or in bold at the start of a paragraph.
    const definition = new RegExp(`^(?:#+ <a id="\\w+"></a>|\\| |(?:- )?\\*\\*)(${RULE})\\b`, 'gm')
    const defined = new Set(
      filesOf('docs/internals', '.md').flatMap((page) =>
        Array.from(read(page).matchAll(definition), ([, rule]) => rule!),
      ),
    )
    const letters = [...new Set([...defined].map((rule) => rule.charAt(0)))].sort().join('')
    assert.equal(letters, RULE_LETTERS)
    const files = [...filesOf('src', '.ts'), ...filesOf('test', '.ts')]
    const cited = new Set(
      files.flatMap((file) => read(file).match(new RegExp(`\\b${RULE}\\b`, 'g')) ?? []),
    )
    assert.ok(cited.size >= 100, 'found too few rules to be right')
    assert.deepEqual(
      [...cited].filter((rule) => !defined.has(rule)),
      [],
    )
  })

  it('give each rule one name, and the code cites it by that name', () => {
    const namedRulesIn = (files: string[]): Set<string> =>
      new Set(files.flatMap((file) => read(file).match(NAMED_RULE) ?? []))
    const defined = namedRulesIn(filesOf('docs/internals', '.md'))
    const numbers = new Set([...defined].map((rule) => rule.split(' ')[0]))
    assert.equal(numbers.size, defined.size, 'a rule has two names')
    const cited = [...namedRulesIn(filesOf('src', '.ts'))]
    assert.ok(cited.length >= 50, 'found too few rules to be right')
    assert.deepEqual(
      cited.filter((rule) => !defined.has(rule)),
      [],
    )
  })

  it('are linked from each source file that cites a numbered protocol rule', () => {
    const isCiting = /\b(?:R(?:1[0-7]|[1-9])|O(?:1[01]|[1-9])|K(?:10|[1-9])|E(?:1[0-5]|[1-9]))\b/
    const isNaming = /docs\/internals\/(?:protocol|data-types|expiry|order|maps)\.md/
    assert.deepEqual(
      filesOf('src', '.ts').filter(
        (file) => isCiting.test(read(file)) && !isNaming.test(read(file)),
      ),
      [],
    )
  })

  it('name only commands and npm scripts that exist', () => {
    const commands = program().commands.map((command) => command.name())
    const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> }
    assert.ok(commands.length > 20, 'found too few commands to be right')
    for (const page of pages) {
      const text = read(page)
      for (const [shown, name = ''] of text.matchAll(/(?:`|\$ )hearsay ([a-z][\w-]*)/g))
        assert.ok(commands.includes(name), `${page}: ${shown}`)
      for (const [shown, name = ''] of text.matchAll(/npm run ([\w:-]+)/g))
        assert.ok(name in scripts, `${page}: ${shown}`)
    }
  })

  it('mention only commands and flags that --help lists, except on the upgrade page', () => {
    const root = program()
    const help = root.createHelp()
    const unlisted: string[] = []
    for (const page of pages.filter((name) => name !== 'docs/operating/upgrade.md')) {
      for (const [line, typed = ''] of read(page).matchAll(/(?:^|`|\$ )hearsay ([^`|#\n]+)/gm)) {
        // What follows " -- " is the command line of another program.
        const words = typed.split(' -- ')[0]!.split(' ')
        let command = root
        for (const word of words) {
          const next = command.commands.find((one) => one.name() === word)
          if (next !== undefined && !help.visibleCommands(command).includes(next))
            unlisted.push(line)
          command = next ?? command
        }
        const flags = [root, command].flatMap((one) => help.visibleOptions(one))
        const isUnlisted = (word: string): boolean =>
          /^--[a-z]/.test(word) && !flags.some(({ long }) => long === word)
        if (words.some(isUnlisted)) unlisted.push(line)
      }
    }
    assert.deepEqual(unlisted, [])
  })

  it('speak of old releases only on the upgrade page, in the changelog and in the internals', () => {
    const versions = VERSIONS.filter((one) => one !== VERSION)
      .join('|')
      .replaceAll('.', '\\.')
    const old = new RegExp(`\\b(${versions}|(old|older|earlier)\\sreleases?|format\\s1)\\b`, 'gi')
    // The pages of error codes and metrics repeat what the programs print.
    const manual = pages.filter(
      (page) => !/CHANGELOG|upgrade\.md|internals|errors\.md|metrics\.md/.test(page),
    )
    assert.match(read('docs/operating/upgrade.md'), old)
    assert.deepEqual(
      manual.flatMap((page) => (read(page).match(old) ?? []).map((found) => `${page}: ${found}`)),
      [],
    )
  })

  it('list the latest two releases in the changelog, with at most 40 changes each', () => {
    const releases = read('CHANGELOG.md').split(/^## /m).slice(1)
    assert.deepEqual(
      releases.map((text) => text.split(/\s/)[0]),
      [...new Set([...VERSIONS, VERSION])].slice(-2).reverse(),
    )
    const tooLong = releases.filter((text) => (text.match(/^- /gm) ?? []).length > 40)
    assert.deepEqual(
      tooLong.map((text) => text.split('\n')[0]),
      [],
    )
  })

  it('exist at every path that the source code and the configuration refer to', () => {
    const files = [
      ...filesOf('src', '.ts'),
      ...['.yaml', '.service'].flatMap((ending) => filesOf('config', ending)),
    ]
    const missing = files.flatMap((file) =>
      [...read(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
        .filter(
          ([, page = '', anchor]) =>
            !pages.includes(page) || (anchor !== undefined && !anchorsOf(page).has(anchor)),
        )
        .map(([named]) => `${file}: ${named}`),
    )
    assert.deepEqual(missing, [])
  })

  it('are all listed in the index, to which README.md leads', () => {
    assert.ok(read('README.md').includes('](docs/README.md)'))
    const index = read('docs/README.md')
    // Released programs print the last two paths, which only point to the new places of their pages.
    const unlisted = ['docs/README.md', 'docs/redis.md', 'docs/store.md']
    for (const page of filesOf('docs', '.md').filter((name) => !unlisted.includes(name)))
      assert.ok(index.includes(`](${path.relative('docs', page)})`), page)
  })
})
