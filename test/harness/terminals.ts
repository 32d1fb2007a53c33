/**
 * Runs the commands of a page as a reader types them, and compares their output with the page.
 *
 * A block of the language `console` runs from top to bottom. Blocks of `sh` need another machine, a package registry or
 * root, and are not run. In a `console` block:
 *
 * - `$ ` begins a command, and `machine2$ ` one on that machine. Other lines are its output.
 * - A line `…` stands for any lines, and `…` within a line for any text. Ids, tokens, times and sizes may have other
 *   values.
 * - A command without output on the page must succeed.
 * - `hearsayd` continues to run while the next commands are typed.
 *
 * The machines of a page are directories here: 10.77.0.2 is 127.0.0.2, `scp` copies to another directory, and ports 4001 and
 * 4002 are free ones. `PEER` is the peer id of the last machine that was started, and `TICKET` the last ticket that was printed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { compileCacheOf } from './compile-cache.ts'
import { freePort, PROJECT_ROOT, until } from './daemons.ts'

export interface Block {
  language: string
  lines: string[]
}

export function textOf(page: string): string {
  return readFileSync(path.join(PROJECT_ROOT, page), 'utf8')
}

/** The fenced blocks of a page, in order. */
export function blocksOf(page: string): Block[] {
  return [...textOf(page).matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(
    ([, language = '', body = '']) => ({
      language,
      lines: body.trimEnd().split('\n'),
    }),
  )
}

interface Typed {
  machine: string
  command: string
  shown: string[]
}

function typedIn(block: Block): Typed[] {
  const all: Typed[] = []
  for (const line of block.lines) {
    const prompt = /^(machine(\d))?\$ (.*)$/.exec(line)
    if (prompt !== null) {
      all.push({ machine: prompt[2] ?? '1', command: prompt[3] ?? '', shown: [] })
      continue
    }
    const last = all.at(-1)
    assert.ok(last !== undefined, `a console block begins with a command, not with: ${line}`)
    if (last.command.endsWith('\\')) last.command += `\n${line}`
    else last.shown.push(line)
  }
  return all
}

/** Parts that differ from run to run, and are replaced on the page and in the output. */
const VARIABLE: [RegExp, string][] = [
  [/12D3KooW\w+/g, 'PEER-ID'],
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/\b[0-9a-f]{32}\b/g, 'HEX-32'],
  [/\b[0-9a-f]{16}\b/g, 'HEX-16'],
  [/"token":"[\w-]+"/g, 'TOKEN'],
  [/\b[\w-]{28,}\b/g, 'TOKEN'],
  [/\b\d{13}\b/g, 'MS'],
  [/\b\d+(ms|s|m|h)\b/g, 'SPAN'],
  [/\b[\d.]+ (bytes|[KMGT]iB)\b/g, 'SIZE'],
  [/\b\d+\.\d+\.\d+\b(?!\.)/g, 'VERSION'],
]

function withoutVariables(text: string): string {
  return VARIABLE.reduce(
    (result, [found, name]) => result.replaceAll(found, name),
    text.replaceAll('\r', '').trimEnd(),
  )
}

function patternOf(shown: string[]): RegExp {
  const lines = withoutVariables(shown.join('\n')).split('\n')
  const source = lines.map((line) =>
    line === '…' ? '(?:.*\\n)*?.*' : line.split('…').map(escaped).join('.*'),
  )
  return new RegExp(`^${source.join('\\n')}$`)
}

function escaped(text: string): string {
  return text.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
}

/** One shell on each machine, over all blocks of a page. */
export class Terminals {
  readonly dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
  readonly #shells = new Map<string, Shell>()
  /** By the port on the page. */
  readonly #ports: Record<string, number>
  readonly #env: NodeJS.ProcessEnv
  #ticket = 'TICKET'
  #newest = '1'
  /** Waits for the daemons that were started since the last other command. */
  readonly #starting: (() => Promise<void>)[] = []

  private constructor(ports: Record<string, number>, env: NodeJS.ProcessEnv) {
    this.#ports = ports
    this.#env = env
  }

  /** @param env further variables of every shell */
  static async open(env: NodeJS.ProcessEnv = {}): Promise<Terminals> {
    return new Terminals({ 4001: await freePort(), 4002: await freePort() }, env)
  }

  async run(block: Block): Promise<void> {
    for (const typed of typedIn(block)) await this.#type(typed)
  }

  /** What the last of these commands prints. */
  async printed(commands: string[]): Promise<string> {
    const last = commands.at(-1) ?? ''
    for (const command of commands.slice(0, -1)) {
      await this.#type({ machine: '1', command, shown: [] })
    }
    await this.#untilDaemonsAreReady()
    return (await this.#on('1').run(last)).out
  }

  /** A TypeScript program in a project that has this package installed. It must compile, and exit with 0. Returns its output. */
  async runProgram({ lines }: Block): Promise<string> {
    this.#on('1').install()
    writeFileSync(path.join(this.dir, '1/example.mts'), `${lines.join('\n')}\n`)
    const compiler = path.join(PROJECT_ROOT, 'node_modules/.bin/tsc')
    const flags = '--strict --skipLibCheck --module nodenext --target es2023 --types node'
    let printed = ''
    for (const command of [`${compiler} ${flags} example.mts`, 'node example.mjs']) {
      const { code, out } = await this.#on('1').run(command)
      assert.equal(code, 0, `${lines.join('\n')}\n${out}`)
      printed = out
    }
    return printed
  }

  /** It must end without an error. */
  async runPython({ lines }: Block): Promise<void> {
    writeFileSync(path.join(this.dir, '1/example.py'), `${lines.join('\n')}\n`)
    const { code, out } = await this.#on('1').run('python3 example.py')
    assert.equal(code, 0, `${lines.join('\n')}\n${out}`)
  }

  async #type({ machine, command, shown }: Typed): Promise<void> {
    const shell = this.#on(machine)
    const text = await this.#here(command, machine)
    if (/^(bin\/)?hearsayd /.test(text)) {
      this.#starting.push(await shell.startDaemon(text))
      this.#newest = machine
      return
    }
    await this.#untilDaemonsAreReady()
    const { code, out } = await shell.run(text)
    this.#ticket = /(?<=--join )hearsay\d-\S+/.exec(out)?.[0] ?? this.#ticket
    const what = `machine${machine}$ ${command}\n${out}(exit code ${code})`
    if (shown.length === 0) assert.equal(code, 0, what)
    else assert.match(withoutVariables(out), patternOf(shown), what)
  }

  async #untilDaemonsAreReady(): Promise<void> {
    for (const untilReady of this.#starting.splice(0)) await untilReady()
  }

  #on(machine: string): Shell {
    let shell = this.#shells.get(machine)
    if (shell === undefined) {
      shell = new Shell(this.dir, machine, this.#env)
      this.#shells.set(machine, shell)
    }
    return shell
  }

  /** The command with the addresses of this test. */
  async #here(command: string, machine: string): Promise<string> {
    const text = command
      .replaceAll('10.77.0.', '127.0.0.')
      .replaceAll(/\b0\.0\.0\.0\b/g, `127.0.0.${machine}`)
      .replaceAll(/(?<=:|\/tcp\/)400[12]\b/g, (port) => `${this.#ports[port]}`)
      .replaceAll(/\bTICKET\b/g, this.#ticket)
    if (!/\bPEER\b/.test(text)) return text
    const { out } = await this.#on(this.#newest).run('hearsay id --json')
    return text.replaceAll(/\bPEER\b/g, (JSON.parse(out) as { peerId: string }).peerId)
  }

  close(): void {
    for (const shell of this.#shells.values()) shell.close()
    rmSync(this.dir, { recursive: true, force: true })
  }
}

class Shell {
  readonly #dir: string
  readonly #child: ChildProcessWithoutNullStreams
  #out = ''
  #daemons = 0

  constructor(parent: string, machine: string, env: NodeJS.ProcessEnv) {
    this.#dir = path.join(parent, machine)
    mkdirSync(this.#dir, { recursive: true })
    // What the README types in a clone.
    symlinkSync(path.join(PROJECT_ROOT, 'bin'), path.join(this.#dir, 'bin'))
    // As on a terminal, where curl shows no progress.
    writeFileSync(path.join(this.#dir, '.curlrc'), 'silent\nshow-error\n')
    this.#child = spawn('bash', ['--norc', '--noprofile'], {
      cwd: this.#dir,
      // Its own process group, so that it ends together with the daemons that it has started.
      detached: true,
      env: {
        ...compileCacheOf('hearsay'),
        ...env,
        PATH: [path.join(PROJECT_ROOT, 'bin'), env['PATH'] ?? process.env['PATH']].join(':'),
        HOME: this.#dir,
        HEARSAY_DATA: path.join(this.#dir, 'data'),
        HEARSAY_NAME: `machine${machine}`,
      },
    })
    this.#child.stdout.on('data', (chunk: Buffer) => (this.#out += chunk.toString()))
    this.#child.stdin.write(`exec 2>&1
scp() { to=\${2#127.0.0.}; mkdir -p "${parent}/\${to%:}"; cp -p "$1" "${parent}/\${to%:}"; }
`)
  }

  install(): void {
    const modules = path.join(this.#dir, 'node_modules')
    if (existsSync(modules)) return
    mkdirSync(modules)
    symlinkSync(PROJECT_ROOT, path.join(modules, 'hearsay'))
    for (const name of ['pino', 'zod', '@types']) {
      symlinkSync(path.join(PROJECT_ROOT, 'node_modules', name), path.join(modules, name))
    }
  }

  /** One call at a time: the end marker does not say which command it belongs to. */
  async run(command: string): Promise<{ code: number; out: string }> {
    const from = this.#out.length
    this.#child.stdin.write(`{ ${command}\n} < /dev/null; printf '\\n<%d>' $?\n`)
    const end = await until(`an end of: ${command}`, () =>
      Promise.resolve(/\n<(\d+)>$/.exec(this.#out.slice(from)) ?? undefined),
    )
    return { code: Number(end[1]), out: this.#out.slice(from, from + end.index) }
  }

  /** Returns a wait for its readiness, so that several daemons can start at the same time. */
  async startDaemon(command: string): Promise<() => Promise<void>> {
    const log = path.join(this.#dir, `log${this.#daemons++}`)
    const cache = `NODE_COMPILE_CACHE='${compileCacheOf('hearsayd').NODE_COMPILE_CACHE}'`
    await this.run(`: > ${log}; { ${cache} ${command}\n} > ${log} 2>&1 &`)
    return async () => {
      await until(`a daemon: ${command}`, () => {
        const said = readFileSync(log, 'utf8')
        assert.doesNotMatch(said, /^hearsayd: /m)
        // It may have dialled before its peer listened. A person types the next command after the second try.
        const hasJoined = !command.includes('--bootstrap') || said.includes('peer connected')
        return said.includes('hearsayd is ready') && hasJoined
      })
    }
  }

  close(): void {
    const { pid } = this.#child
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  }
}
