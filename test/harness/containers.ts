/**
 * Containers of config/Containerfile without a container engine. The last stage is replayed in a folder, over the programs of
 * this machine. A container is a process with that folder as its read-only root, and with its own mounts, host name, user and
 * network namespace. Needs root and Linux.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import path from 'node:path'
import { finished } from './cli.ts'
import type { Ran } from './cli.ts'
import { PROJECT_ROOT } from './daemons.ts'
import type { ProcessCluster } from './daemons.ts'
import { Namespaces } from './network.ts'

export const STAGE = fs
  .readFileSync(path.join(PROJECT_ROOT, 'config/Containerfile'), 'utf8')
  .replaceAll('\\\n', ' ')
  .split(/^FROM .*$/m)
  .at(-1)!

const instruction = (name: string): string => new RegExp(`^${name} (.*)$`, 'm').exec(STAGE)![1]!
const SYSTEM = ['bin', 'sbin', 'lib', 'lib64', 'usr'].filter((name) => fs.existsSync(`/${name}`))

/** The COPY instructions. `node_modules` is too large: `modules` provides it. */
export function copyStage(app: string, modules: (source: string, target: string) => void): void {
  for (const [, from, to] of STAGE.matchAll(/^COPY (?:--from=build \/app\/)?(\S+) (\S+)$/gm)) {
    const source = path.join(PROJECT_ROOT, from!)
    const target = path.join(app, to === './' ? from! : to!)
    fs.mkdirSync(path.dirname(target), { recursive: true })
    if (from === 'node_modules') modules(source, target)
    else fs.cpSync(source, target, { recursive: true })
  }
}

export interface Mount {
  source: string
  target: string
  readOnly?: boolean | undefined
}

export interface Container {
  /** The number of its network namespace. */
  machine: number
  hostname: string
  uid: number
  gid: number
  groups: number[]
  env: Record<string, string>
  mounts: Mount[]
}

export class Containers {
  static readonly entrypoint = JSON.parse(instruction('ENTRYPOINT')) as string[]
  static readonly volumes = instruction('VOLUME').split(' ')
  readonly #fleet: ProcessCluster
  readonly #network: Namespaces
  readonly #root: string
  readonly #system: Mount[] = []

  /** The reason why it is not possible here, or the containers. They end with the fleet. */
  static create(fleet: ProcessCluster, machines: number): Containers | string {
    const tried = spawnSync('unshare', ['-mu', 'setpriv', '--reuid', '1', 'curl', '--version'])
    if (tried.status !== 0) return 'needs root, unshare, setpriv and curl'
    const network = Namespaces.create(fleet, machines)
    return typeof network === 'string' ? network : new Containers(fleet, network)
  }

  private constructor(fleet: ProcessCluster, network: Namespaces) {
    this.#fleet = fleet
    this.#network = network
    this.#root = path.join(fleet.dir, 'image')
    const borrow = (source: string, target = source): void =>
      void this.#system.push({ source, target, readOnly: true })
    copyStage(this.#at('app'), (source) => borrow(source, '/app/node_modules'))
    for (const name of SYSTEM) borrow(`/${name}`)
    fs.mkdirSync(this.#at('usr/local/bin'), { recursive: true })
    const cwd = this.#at('app')
    const run = instruction('RUN').replaceAll(/ (\/(?:usr|var|run)\/)/g, ` ${this.#root}$1`)
    execFileSync('sh', ['-ec', run], { cwd })
    // The folder usr is covered by that of this machine.
    fs.renameSync(this.#at('usr/local/bin'), this.#at('programs'))
    borrow(process.execPath, '/programs/node')
    this.#system.push({ source: '/dev/null', target: '/dev/null' })
    for (const name of ['proc', 'etc']) fs.mkdirSync(this.#at(name))
    fs.writeFileSync(this.#at('etc/host.conf'), 'multi on\n')
    fs.writeFileSync(this.#at('etc/nsswitch.conf'), 'hosts: files\n')
  }

  #at(name: string): string {
    return path.join(this.#root, name)
  }

  address(machine: number): string {
    return this.#network.options(machine).host!
  }

  /** What DNS would answer. */
  resolve(names: [name: string, machine: number][]): void {
    const lines = names.map(([name, machine]) => `${this.address(machine)} ${name}\n`)
    fs.writeFileSync(this.#at('etc/hosts'), lines.join(''))
  }

  /** As Docker makes a volume: with the mode that the folder has in the image. */
  modeOf(folder: string): number {
    return fs.statSync(this.#at(folder)).mode & 0o7777
  }

  spawn(container: Container, command: string[]): ChildProcessWithoutNullStreams {
    const { machine, hostname, uid, gid, groups, env, mounts } = container
    const binds = [...this.#system, ...mounts].map(({ source, target, readOnly }) => {
      const at = this.#at(target)
      const isFolder = fs.statSync(source).isDirectory()
      fs.mkdirSync(isFolder ? at : path.dirname(at), { recursive: true })
      if (!isFolder) fs.appendFileSync(at, '')
      return `mount --bind ${readOnly === true ? '-o ro ' : ''}'${source}' '${at}'`
    })
    const script = [
      `echo ${hostname} > /proc/sys/kernel/hostname`,
      `mount --bind '${this.#root}' '${this.#root}'`,
      ...binds,
      `mount --rbind /proc '${this.#at('proc')}'`,
      `mount -o remount,bind,ro '${this.#root}'`,
      `exec chroot '${this.#root}' "$@"`,
    ].join('\n')
    const user = ['--reuid', `${uid}`, '--regid', `${gid}`, '--groups', [gid, ...groups].join()]
    const variables = [
      'PATH=/programs:/usr/bin',
      ...instruction('ENV').split(/\s+/),
      ...Object.entries(env).map((pair) => pair.join('=')),
    ]
    const inside = ['setpriv', ...user, '--no-new-privs', 'env', '-i', ...variables, ...command]
    const child = this.#spawnOn(machine, ['unshare', '-mu', 'sh', '-ec', script, 'sh', ...inside])
    this.#fleet.onClose(async () => {
      if (child.exitCode === null && child.kill('SIGKILL')) await once(child, 'exit')
    })
    return child
  }

  exec(container: Container, ...command: string[]): Promise<Ran> {
    return finished(this.spawn(container, command))
  }

  /** Runs a program of this machine in a network namespace, as a probe or a client. */
  from(machine: number, ...command: string[]): Promise<Ran> {
    return finished(this.#spawnOn(machine, command))
  }

  #spawnOn(machine: number, command: string[]): ChildProcessWithoutNullStreams {
    const [program, ...args] = [...this.#network.options(machine).wrap!, ...command]
    return spawn(program!, args, { env: { PATH: process.env['PATH'] } })
  }
}
