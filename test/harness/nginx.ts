/** A real nginx on loopback, as one process with its files in a directory of the test. */
import { spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { until } from './waits.ts'

const env = { PATH: `${process.env['PATH']}:/usr/sbin` }
const TEMPORARY = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']

export const hasNginx = (): boolean => spawnSync('nginx', ['-v'], { env }).status === 0

export class Nginx {
  readonly url: string
  readonly #dir: string
  #child: ChildProcess | undefined

  /** `server` is the content of the `server` block, and `http` more of the `http` block. */
  constructor(dir: string, port: number, server: string, http = '') {
    this.url = `http://127.0.0.1:${port}`
    this.#dir = dir
    mkdirSync(dir, { recursive: true })
    writeFileSync(
      path.join(dir, 'nginx.conf'),
      `daemon off; master_process off; pid nginx.pid; error_log error.log; events {}
      http {
        access_log access.log; ${TEMPORARY.map((name) => `${name}_temp_path tmp;`).join(' ')}
        ${http}
        server { listen 127.0.0.1:${port}; ${server} }
      }`,
    )
  }

  /** The content of `access.log` or `error.log`. */
  log(name: 'access' | 'error'): string {
    return readFileSync(path.join(this.#dir, `${name}.log`), 'utf8')
  }

  async start(): Promise<this> {
    const pidFile = path.join(this.#dir, 'nginx.pid')
    rmSync(pidFile, { force: true })
    const args = ['-p', this.#dir, '-e', 'error.log', '-c', 'nginx.conf']
    this.#child = spawn('nginx', args, { env, stdio: 'ignore' })
    // nginx writes the pid file after it has opened its ports.
    await until('nginx to listen', () => existsSync(pidFile), {
      onFailure: () => this.log('error'),
    })
    return this
  }

  async stop(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }
}
