/** A guest in qemu, without KVM. `agent.sh` runs scripts in it as root. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { until, WAIT_MS, within } from '../../../harness/waits.ts'
import { tool } from './root-disk.ts'
import type { RootDisk } from './root-disk.ts'

/** The host's loopback interface, as the guest sees it. */
export const HOST_ADDRESS = '10.0.2.2'
/** For a command that reads a whole large store. */
export const LONG_WAIT_MS = 6 * WAIT_MS
const POLL_MS = 2_000
const KERNEL_ARGUMENTS =
  'root=/dev/nvme0n1 rw console=ttyS0 quiet norandmaps mitigations=off no_timer_check tsc=reliable'

interface Run {
  qemu: ChildProcess
  replies: AsyncIterator<string, undefined>
  exit: Promise<unknown>
}

export class Machine {
  readonly #dir: string
  readonly #arguments: string[]
  #run: Run | undefined

  /** Copies the root disk to `dir`. The guest mounts the image `files` at /mnt. `network` has qemu's options for a second card. */
  constructor(dir: string, { kernel, image }: RootDisk, files: string, network = '') {
    this.#dir = dir
    tool(dir, 'cp', '--sparse=always', image, 'disk.img')
    const words = `-accel tcg -smp 1 -m 1024 -no-reboot -display none -vga none -monitor none
      -nic user,model=virtio-net-pci,ipv6=off ${network} -device nvme,serial=a
      -drive file=disk.img,format=raw,if=none,id=root,cache=unsafe -device nvme-ns,drive=root
      -drive file=${files},format=raw,if=none,id=files,readonly=on -device nvme-ns,drive=files
      -serial file:console.log -serial stdio -serial file:ttyS2.log`
    this.#arguments = [...words.split(/\s+/), '-kernel', kernel, '-append', KERNEL_ARGUMENTS]
  }

  /** Only while the guest is off. */
  growDisk(size: string): void {
    tool(this.#dir, 'resize2fs', 'disk.img', size)
  }

  /** Copies a directory of the guest into one of the host. Only after `shutDown`, because it ignores the journal. */
  copyOut(from: string, into: string): void {
    tool(into, 'debugfs', '-R', `rdump ${from} .`, path.join(this.#dir, 'disk.img'))
  }

  async boot(): Promise<void> {
    const qemu = spawn('qemu-system-x86_64', this.#arguments, {
      cwd: this.#dir,
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const replies = createInterface(qemu.stdout)[Symbol.asyncIterator]()
    this.#run = { qemu, replies, exit: once(qemu, 'exit') }
    await this.#reply('the boot')
  }

  /** qemu exits instead of rebooting. */
  async shutDown(): Promise<void> {
    const { qemu, exit } = this.#run!
    qemu.stdin!.write(`${btoa('systemctl reboot')}\n`)
    await within('the shutdown', exit)
    this.#run = undefined
  }

  async reboot(): Promise<void> {
    await this.shutDown()
    await this.boot()
  }

  /** Loses the guest's page cache. It neither tears a sector nor loses a disk's cache. */
  async cutPower(): Promise<void> {
    this.#run?.qemu.kill('SIGKILL')
    await this.#run?.exit
    this.#run = undefined
  }

  /** What the guest has written to /dev/ttyS2 since its boot. That survives a power cut. */
  get serialLog(): string {
    return readFileSync(path.join(this.#dir, 'ttyS2.log'), 'utf8')
  }

  async attempt(script: string, waitMs?: number): Promise<{ code: number; output: string }> {
    this.#run!.qemu.stdin!.write(`${Buffer.from(script).toString('base64')}\n`)
    return this.#reply(script, waitMs)
  }

  /** Returns the output of a script that must succeed. */
  async run(script: string, waitMs?: number): Promise<string> {
    const { code, output } = await this.attempt(script, waitMs)
    assert.equal(code, 0, `${script}\nexited with ${code}:\n${output}`)
    return output
  }

  /** Repeats a script until it succeeds. */
  async until(what: string, script: string): Promise<void> {
    const succeeds = async (): Promise<boolean> =>
      (await this.attempt(script)).code === 0 || sleep(POLL_MS, false)
    await until(what, succeeds)
  }

  /** Information for a failed step. */
  async report(): Promise<string> {
    const journal = await this.attempt('journalctl --no-pager -n 60').catch(() => undefined)
    return journal?.output ?? readFileSync(path.join(this.#dir, 'console.log'), 'utf8')
  }

  async #reply(what: string, waitMs?: number): Promise<{ code: number; output: string }> {
    const { value } = await within(what, this.#run!.replies.next(), waitMs)
    assert.ok(value !== undefined, `qemu has exited during ${what}`)
    const [code, output = ''] = value.split(' ')
    return { code: Number(code), output: Buffer.from(output, 'base64').toString().trim() }
  }
}
