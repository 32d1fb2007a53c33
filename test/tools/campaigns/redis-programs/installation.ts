/** Packages of npm and Debian in a scratch folder. They are only unpacked: no script of theirs runs, and the system stays as it is. */
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { machine } from 'node:os'
import path from 'node:path'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import { FROM_NPM, fromDebian } from './programs.ts'
import type { Program } from './programs.ts'

const TRIALS = path.join(PROJECT_ROOT, 'test/tools/campaigns/redis-programs')

export class Installation {
  readonly dir: string
  /** For the programs. */
  readonly env: NodeJS.ProcessEnv
  readonly #usr: string
  readonly #lib: string

  constructor(dir: string) {
    this.dir = dir
    const usr = (this.#usr = path.join(dir, 'root/usr'))
    const triplet = `${machine()}-linux-gnu`
    this.#lib = `lib/${triplet}`
    const rubies = ['vendor_ruby', '3.1.0'].map((name) => `${usr}/lib/ruby/${name}`)
    this.env = {
      HOME: dir,
      LANG: 'C.UTF-8',
      PATH: `${usr}/bin:${usr}/sbin:/usr/bin:/usr/sbin:/bin`,
      LD_LIBRARY_PATH: `${usr}/${this.#lib}`,
      PYTHONPATH: `${usr}/lib/python3/dist-packages`,
      RUBYLIB: [...rubies, `${usr}/${this.#lib}/ruby/3.1.0`].join(':'),
      GEM_PATH: [
        `${usr}/share/rubygems-integration/all`,
        `${usr}/lib/ruby/gems/3.1.0`,
        '/usr/share/rubygems-integration/all',
      ].join(':'),
    }
  }

  install(chosen: readonly Program[]): void {
    const debs = path.join(this.dir, 'debs')
    mkdirSync(path.join(debs, 'partial'), { recursive: true })
    writeFileSync(path.join(this.dir, 'package.json'), '{}')
    this.#run(
      'npm',
      'install',
      '--silent',
      '--no-audit',
      '--ignore-scripts',
      '--legacy-peer-deps',
      ...FROM_NPM,
    )
    // Without those that the system has.
    const options = ['-o', `Dir::Cache::archives=${debs}`, '-o', 'Debug::NoLocking=1']
    this.#run(
      'apt-get',
      'install',
      '-qqy',
      '--download-only',
      '--no-install-recommends',
      ...options,
      ...fromDebian(chosen),
    )
    for (const name of readdirSync(debs)) {
      if (name.endsWith('.deb')) this.#run('dpkg', '-x', path.join(debs, name), 'root')
    }
    // Node looks for packages beside the file that imports them.
    copyFileSync(path.join(TRIALS, 'trials.mjs'), path.join(this.dir, 'trials.mjs'))
  }

  /** Major and minor. */
  versionOf(name: string): string {
    const manifest = path.join(this.dir, 'node_modules', name, 'package.json')
    const text = existsSync(manifest)
      ? (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version
      : this.#run('apt-cache', 'policy', name).split('Candidate:')[1]!
    return /\d+\.\d+/.exec(text)![0]
  }

  /** A file below /usr, unpacked or of the system. */
  find(file: string): string {
    const name = file.replace('$LIB', this.#lib)
    return existsSync(path.join(this.#usr, name)) ? path.join(this.#usr, name) : `/usr/${name}`
  }

  /** The command line that runs a file of trials. */
  interpreter(ending: string): string[] {
    const file = path.join(TRIALS, `trials.${ending}`)
    if (ending === 'mjs') return [process.execPath, 'trials.mjs']
    if (ending !== 'php') return [ending === 'py' ? 'python3' : 'ruby', file]
    const extensions = ['ctype', 'mbstring', 'igbinary', 'redis'].map(
      (name) => `-dextension=${this.find(`lib/php/20220829/${name}.so`)}`,
    )
    const includes = `-dinclude_path=${this.#usr}/share/php:/usr/share/php`
    return ['php8.2', '-n', '-ddisplay_errors=stderr', includes, ...extensions, file]
  }

  #run(program: string, ...args: string[]): string {
    const env = { ...process.env, LC_ALL: 'C' }
    return execFileSync(program, args, { cwd: this.dir, env, encoding: 'utf8' })
  }
}
