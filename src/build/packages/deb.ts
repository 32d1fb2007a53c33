/** The Debian package: the tree in /usr/lib/hearsay, and its parts where the system looks for them. */
import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { gzipSync } from 'node:zlib'

import { PACKAGE_ROOT } from '../../package-root.ts'
import { VERSION } from '../../version.ts'
import { COMPLETIONS, HOME, PROGRAMS } from './tree.ts'
import type { Architecture } from './tree.ts'

/** A conffile. If a release changes it, dpkg stops each unattended upgrade of an edited copy. */
const SETTINGS = 'etc/hearsay/hearsay.yaml'
const DEBIAN_NAMES: Record<Architecture, string> = { x64: 'amd64', arm64: 'arm64' }

/** From the tree to the root. */
const PLACED = {
  'config/machine.yaml': SETTINGS,
  'config/hearsayd.service': 'usr/lib/systemd/system/hearsayd.service',
  'config/hearsay-append@.service': 'usr/lib/systemd/system/hearsay-append@.service',
  'config/hearsay-forward@.service': 'usr/lib/systemd/system/hearsay-forward@.service',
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
  const compress = (from: string, to: string): void =>
    writeFileSync(at(`${to}.gz`), gzipSync(readFileSync(path.join(tree, from)), { level: 9 }))
  compress('CHANGELOG.md', 'usr/share/doc/hearsay/changelog')
  for (const page of readdirSync(path.join(tree, 'man'), { recursive: true, encoding: 'utf8' }))
    if (/\.\d$/.test(page)) compress(`man/${page}`, `usr/share/man/${page}`)
  rmSync(path.join(tree, 'man'), { recursive: true })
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
  writeFileSync(at('DEBIAN/control'), controlFile(architecture, kibibytes, process.env))
  const file = path.join(out, `hearsay_${VERSION}_${DEBIAN_NAMES[architecture]}.deb`)
  execFileSync('dpkg-deb', ['--root-owner-group', '-Zgzip', '-z6', '--build', root, file])
  return file
}

/** Debian policy 5.6.2 wants a name and an address. The variables are those of Debian's own tools. */
function maintainerOf({ DEBFULLNAME, DEBEMAIL }: NodeJS.ProcessEnv): string {
  const address = DEBEMAIL || 'hearsay@packages.invalid'
  return address.includes('<') ? address : `${DEBFULLNAME || 'hearsay maintainers'} <${address}>`
}

/** The libraries are those that Node and LevelDB are linked with. */
export function controlFile(
  architecture: Architecture,
  kibibytes: number,
  env: NodeJS.ProcessEnv,
): string {
  return `Package: hearsay
Version: ${VERSION}
Architecture: ${DEBIAN_NAMES[architecture]}
Maintainer: ${maintainerOf(env)}
Installed-Size: ${kibibytes}
Depends: libatomic1, libc6 (>= 2.28), libgcc-s1 | libgcc1, libstdc++6, passwd
Section: database
Priority: optional
Description: peer-to-peer key-value store with eventual consistency
 A daemon on each machine holds a replica, and accepts reads and writes, also
 during a network partition. Programs use HTTP or the Redis protocol.
 .
 This package has the daemon hearsayd, its systemd unit and the command
 hearsay, with a Node.js of their own.
`
}
