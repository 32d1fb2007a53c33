/** The Debian package: the tree in /usr/lib/hearsay, and its parts where the system looks for them. */
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { PACKAGE_ROOT, VERSION } from '../../version.ts'
import { COMPLETIONS, PROGRAMS } from './tree.ts'
import type { Architecture } from './tree.ts'

const HOME = 'usr/lib/hearsay'
const SETTINGS = 'etc/hearsay/hearsay.yaml'
const DEBIAN_NAMES: Record<Architecture, string> = { x64: 'amd64', arm64: 'arm64' }

/** From the tree to the root. */
const PLACED = {
  'config/machine.yaml': SETTINGS,
  'config/hearsayd.service': 'usr/lib/systemd/system/hearsayd.service',
  [`completions/${COMPLETIONS.bash}`]: `usr/share/bash-completion/completions/${COMPLETIONS.bash}`,
  [`completions/${COMPLETIONS.zsh}`]: `usr/share/zsh/vendor-completions/${COMPLETIONS.zsh}`,
  [`completions/${COMPLETIONS.fish}`]: `usr/share/fish/vendor_completions.d/${COMPLETIONS.fish}`,
  LICENSE: 'usr/share/doc/hearsay/copyright',
}

/** Moves `tree` into the new directory `root`. Returns the path of the package, which is in `out`. */
export function buildDeb(
  tree: string,
  root: string,
  architecture: Architecture,
  out: string,
): string {
  const at = (file: string): string => {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true })
    return path.join(root, file)
  }
  for (const [from, to] of Object.entries(PLACED)) cpSync(path.join(tree, from), at(to))
  renameSync(tree, at(HOME))
  for (const name of PROGRAMS) symlinkSync(`../lib/hearsay/bin/${name}`, at(`usr/bin/${name}`))
  const kibibytes = Number.parseInt(
    execFileSync('du', ['-sk', '--apparent-size', root], { encoding: 'utf8' }),
  )
  for (const script of ['postinst', 'prerm', 'postrm']) {
    cpSync(path.join(PACKAGE_ROOT, 'src/build/packages/debian', script), at(`DEBIAN/${script}`))
    chmodSync(at(`DEBIAN/${script}`), 0o755)
  }
  writeFileSync(at('DEBIAN/conffiles'), `/${SETTINGS}\n`)
  // The libraries are those that Node and LevelDB are linked with.
  writeFileSync(
    at('DEBIAN/control'),
    `Package: hearsay
Version: ${VERSION}
Architecture: ${DEBIAN_NAMES[architecture]}
Maintainer: ${process.env['DEBEMAIL'] ?? 'hearsay'}
Installed-Size: ${kibibytes}
Depends: libc6 (>= 2.28), libstdc++6, passwd
Section: database
Priority: optional
Description: peer-to-peer key-value store with eventual consistency
 The daemon hearsayd and the command hearsay, with a Node.js of their own.
`,
  )
  const file = path.join(out, `hearsay_${VERSION}_${DEBIAN_NAMES[architecture]}.deb`)
  execFileSync('dpkg-deb', ['--root-owner-group', '-Zgzip', '-z6', '--build', root, file])
  return file
}
