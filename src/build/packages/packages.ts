/**
 * `npm run packages [-- x64|arm64|client]`: a Debian package and a plain archive for machines without
 * Node, and the npm package `hearsay-client`. Prints their paths.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { PACKAGE_ROOT } from '../../package-root.ts'
import { VERSION } from '../../version.ts'
import { buildClientPackage } from './client-package.ts'
import { buildDeb } from './deb.ts'
import { ARCHITECTURES, writeTree } from './tree.ts'
import type { Architecture } from './tree.ts'

const OUT = path.join(PACKAGE_ROOT, 'dist/packages')

function build(architecture: Architecture, scratch: string, hasDpkg: boolean): void {
  const name = `hearsay-${VERSION}-linux-${architecture}`
  const tree = path.join(scratch, name)
  writeTree(tree, architecture, scratch)
  // The files of a checkout have the modes of its owner's umask.
  execFileSync('chmod', ['-R', 'u=rwX,go=rX', tree])
  const archive = path.join(OUT, `${name}.tar.gz`)
  execFileSync('tar', [
    '-czf',
    archive,
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    '-C',
    scratch,
    name,
  ])
  process.stdout.write(`${archive}\n`)
  if (hasDpkg)
    process.stdout.write(`${buildDeb(tree, path.join(scratch, 'root'), architecture, OUT)}\n`)
}

function fail(message: string): never {
  process.stderr.write(`${message}\n`)
  process.exit(1)
}

const asked = process.argv.slice(2)
const chosen = (['client', ...ARCHITECTURES] as const).filter(
  (one) => asked.length === 0 || asked.includes(one),
)
if (chosen.length < new Set(asked).size)
  fail(`the packages are client, ${ARCHITECTURES.join(' and ')}`)
const hasDpkg = spawnSync('dpkg-deb', ['--version']).status === 0

process.umask(0o022)
mkdirSync(OUT, { recursive: true })
for (const target of chosen) {
  const scratch = mkdtempSync(path.join(tmpdir(), 'hearsay-packages-'))
  try {
    if (target === 'client') process.stdout.write(`${buildClientPackage(scratch, OUT)}\n`)
    else build(target, scratch, hasDpkg)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}
if (!hasDpkg && chosen.some((one) => one !== 'client')) fail('no .deb was built: it needs dpkg-deb')
