/** The parts of the packages that need no download. `npm run campaign -- package-check` builds all. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { controlFile } from '../../../src/build/packages/deb.ts'
import { renderManPages } from '../../../src/build/packages/man-pages.ts'
import { VERSION } from '../../../src/version.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'

const read = (...names: string[]): string => readFileSync(path.join(PROJECT_ROOT, ...names), 'utf8')

describe('packaging:', () => {
  it('the program has the version of package.json', () => {
    assert.equal(VERSION, (JSON.parse(read('package.json')) as { version: string }).version)
  })

  it('the man pages contain the same flags, examples and topics as the CLI help', () => {
    const pages = renderManPages('/installed')
    const page = (file: string): string => pages.get(file)!.replaceAll('\\-', '-')
    assert.match(page('man1/hearsayd.1'), /^\.TP\n\\fB--join <ticket>\\fR\njoin with a ticket/m)
    assert.match(page('man1/hearsay.1'), /^\.SS hearsay fleet invite [^]*--own-map/m)
    assert.match(page('man1/hearsay.1'), /^ {2}hearsay fleet grant \\\(aqshop-\*\\\(aq/m)
    assert.match(page('man7/hearsay-config.7'), /^ {2}\/installed\/config\/lan\.yaml$/m)
    for (const [file, text] of pages) {
      assert.doesNotMatch(text, /[^\t\n -~]|^'|^\.(?!TH |SH |SS |TP$|PP$|nf$|fi$|nh$|ad l$)/m, file)
    }
  })

  it('the Debian package names its maintainer in the required format', () => {
    const maintainer = (env: NodeJS.ProcessEnv) =>
      /^Maintainer: (.*)$/m.exec(controlFile('x64', 1, env))![1]!
    assert.match(maintainer({}), /^[\w ]+ <\w+@[\w.]+>$/)
    for (const env of [
      { DEBFULLNAME: 'Ann', DEBEMAIL: 'ann@example.org' },
      { DEBEMAIL: 'Ann <ann@example.org>' },
    ])
      assert.equal(maintainer(env), 'Ann <ann@example.org>')
  })

  it('package.json pins each monkey-patched dependency to an exact version', () => {
    const { dependencies } = JSON.parse(read('package.json')) as {
      dependencies: Record<string, string>
    }
    const folder = 'src/net/libp2p/patches'
    const patched = readdirSync(path.join(PROJECT_ROOT, folder)).flatMap((file) =>
      Array.from(
        read(folder, file).matchAll(/assertHasProperties\(\s*'([^']+)'/g),
        (call) => call[1]!,
      ),
    )
    assert.ok(patched.length > 0)
    for (const name of patched) {
      const alias = Object.values(dependencies).find((one) => one.startsWith(`npm:${name}@`))
      assert.match(dependencies[name] ?? alias ?? '', /(^|@)\d+\.\d+\.\d+$/, name)
    }
  })
})
