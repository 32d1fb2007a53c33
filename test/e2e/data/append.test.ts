/** `hearsay append`, `POST /v1/append` and `Client.append` with daemons as processes: crashes and clocks. */
import assert from 'node:assert/strict'
import { spawn as spawnProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect as connectSocket, createServer } from 'node:net'
import path from 'node:path'

import { connect } from '../../../src/client/index.ts'
import { appended, numbered, receiptsIn, valuesIn } from '../../harness/appended.ts'
import { finished, Home } from '../../harness/cli.ts'
import { bytes, clockMovedBy, PROJECT_ROOT, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

describe('append with real daemon processes', () => {
  const fleet = useFleet()

  function spawn(socket: string, ...args: string[]) {
    const home = new Home()
    fleet().onClose(() => home.close())
    const child = home.spawn('hearsay', ['--socket', socket, ...args])
    child.stdin.on('error', () => undefined)
    return { child, done: finished(child) }
  }

  /** A socket in front of the daemon. It withholds the first response that acknowledges a line. */
  async function losingFirstAck(daemon: TestDaemon) {
    const relay = { socket: path.join(fleet().dir, 'relay'), hasLost: false, isOpen: true }
    const server = createServer((front) => {
      if (!relay.isOpen) {
        front.destroy()
        return
      }
      const back = connectSocket(daemon.socket)
      for (const side of [front, back])
        side.on('error', () => undefined).on('close', () => [front.destroy(), back.destroy()])
      front.pipe(back).on('data', (chunk: Buffer) => {
        if (relay.hasLost || !chunk.includes('"last"')) front.write(chunk)
        else Object.assign(relay, { hasLost: true, isOpen: false })
      })
    })
    await once(server.listen(relay.socket), 'listening')
    fleet().onClose(() => void server.close())
    return relay
  }

  it('stores each line once and in order while the daemon is killed repeatedly', async () => {
    const daemon = await fleet().start()
    const lines = numbered(12_000)
    const { child, done } = spawn(daemon.socket, 'append', 'out/')
    for (const from of [0, 4_000]) {
      child.stdin.write(`${lines.slice(from, from + 4_000).join('\n')}\n`)
      await until('some of the lines', async () => (await daemon.client.status()).keys > from + 1)
      await daemon.kill()
      await daemon.start()
    }
    child.stdin.end(lines.slice(8_000).join('\n'))
    const { code, err } = await done
    assert.equal(code, 0, err)
    assert.deepEqual(await valuesIn(daemon.client), lines)
    assert.equal(await receiptsIn(daemon.client), 0)
  })

  it('deduplicates a batch that is resent after a crash, even if a consumer has already deleted its keys', async () => {
    const daemon = await fleet().start()
    const relay = await losingFirstAck(daemon)
    const { child, done } = spawn(relay.socket, 'append', 'out/', '--json')
    child.stdin.write('a\nb\n')
    await until('the ack to be lost', () => relay.hasLost)
    await daemon.kill()
    await daemon.start()
    const consumed = await appended(daemon.client)
    assert.deepEqual(await valuesIn(daemon.client), ['a', 'b'])
    for (const { key } of consumed) await daemon.client.delete(bytes(key))
    relay.isOpen = true
    child.stdin.end('c\n')
    const { code, out, err } = await done
    assert.equal(code, 0, err)
    assert.match(err, /waiting for the daemon: .*\n(.*\n)*hearsay: appending again\n$/)
    assert.match(out, /\{"stored":3,"skipped":0,"dropped":0,"last":"[^"]+"\}\n$/)
    assert.deepEqual(await valuesIn(daemon.client), ['c'])
  })

  it('survives a daemon crash: the Node client retries, and the CLI reports unacknowledged lines', async () => {
    const daemon = await fleet().start()
    const relay = await losingFirstAck(daemon)
    const { child, done } = spawn(relay.socket, 'append', 'cli/', '--retry-timeout', '100ms')
    // The input stays open, as that of `tail -f` does.
    child.stdin.write('a\nb\n')
    await until('the ack to be lost', () => relay.hasLost)
    Object.assign(relay, { hasLost: false, isOpen: true })
    const map = await connect({ socket: relay.socket, retryTimeoutMs: Infinity })
    const appending = map.append('out/', ['x', 'y'])
    await until('the next ack to be lost', () => relay.hasLost)
    await daemon.kill()
    const { code, err } = await done
    assert.equal(code, 1)
    assert.match(err, /stopped: stored 0 lines; the next 2 lines may be stored too\n/)
    await daemon.start()
    relay.isOpen = true
    assert.equal((await appending).stored, 2)
    assert.deepEqual(await valuesIn(daemon.client), ['x', 'y'])
  })

  for (const [source, pipe] of [
    ['a file', ''],
    ['a pipe', 'cat |'],
  ])
    it(`stores all that it has taken from ${source} before SIGTERM ends it, and leaves the rest`, async () => {
      const daemon = await fleet().start()
      const lines = numbered(200_000, 7)
      const [input, rest] = ['input', 'rest'].map((name) => path.join(fleet().dir, name))
      writeFileSync(input!, `${lines.join('\n')}\n`)
      const hearsay = [process.execPath, path.join(PROJECT_ROOT, 'bin/hearsay')]
      const append = [...hearsay, '--socket', daemon.socket, 'append', 'out/', '--stop-timeout=1h']
      // `sh` prints the pid of the command, and a second Node takes what that has left.
      const script = `exec <"$0/input"; ${pipe} { sh -c 'echo $$; exec "$@"' - "$@"; echo $?; "$1" -e 'process.stdin.pipe(process.stdout)' >"$0/rest"; }`
      const child = spawnProcess('sh', ['-c', script, fleet().dir, ...append])
      const done = finished(child)
      const [pid] = (await once(child.stdout, 'data')) as [Buffer]
      await until('some of the lines', async () => (await daemon.client.status()).keys > 1)
      process.kill(Number(String(pid)), 'SIGTERM')
      const { out, err } = await done
      const stored = await valuesIn(daemon.client)
      assert.match(out, /\n143\n$/)
      assert.match(err, /interrupted: stored [\d,]+ lines\n/)
      assert.ok(stored.length < lines.length)
      assert.ok(
        `${stored.join('\n')}\n${readFileSync(rest!, 'utf8')}` === readFileSync(input!, 'utf8'),
      )
      assert.equal(await receiptsIn(daemon.client), 0)
    })

  it('reads little ahead, and after --stop-timeout says how many of those lines are lost', async () => {
    const daemon = await fleet().start()
    const relay = await losingFirstAck(daemon)
    const { child, done } = spawn(relay.socket, 'append', 'out/', '--stop-timeout', '100ms')
    child.stdin.write(`${numbered(20_000, 99).join('\n')}\n`)
    await until('the ack to be lost', () => relay.hasLost)
    child.kill('SIGTERM')
    const { err } = await done
    const [, inDoubt, lost] =
      /the next (\d+) lines may be stored too; lost (\d+) lines? that/.exec(
        err.replaceAll(',', ''),
      ) ?? assert.fail(err)
    assert.equal(child.signalCode, 'SIGTERM')
    assert.equal((await valuesIn(daemon.client)).length, Number(inDoubt))
    assert.ok((Number(inDoubt) + Number(lost)) * 100 <= 256 * 1024, err)
  })

  it('does not exit with 0 if its output is closed before all is stored', async () => {
    const daemon = await fleet().start()
    const { child, done } = spawn(daemon.socket, 'append', 'out/', '--json')
    child.stdout.destroy()
    child.stdin.write('a\n')
    assert.equal((await done).code, 1)
  })

  it('generates unique, ascending keys even if the clock is reset to 1970', async () => {
    const file = path.join(fleet().dir, 'clock')
    const daemon = await fleet().start({ wrap: clockMovedBy(file) })
    const map = await connect({ socket: daemon.socket })
    await map.append('out/', ['a', 'b'])
    for (const value of ['c', 'd']) {
      await daemon.kill()
      writeFileSync(file, String(-Date.now()))
      await daemon.start()
      await map.append('out/', value)
      await map.append('new/', value)
    }
    assert.deepEqual(await valuesIn(daemon.client), ['a', 'b', 'c', 'd'])
    assert.deepEqual(await valuesIn(daemon.client, 'new/'), ['c', 'd'])
    assert.match((await appended(daemon.client, 'new/'))[1]!.key, /^new\/19700101T/)
    assert.equal(await receiptsIn(daemon.client), 0)
  })

  it('to a list (rpush "-") reads piped input only with --stdin, and refuses to ignore the input', async () => {
    const daemon = await fleet().start()
    const piped = async (...args: string[]) => {
      const { child, done } = spawn(daemon.socket, ...args)
      child.stdin.end('text')
      const { code, err } = await done
      assert.equal(code, err === '' ? 0 : 2, err)
      return err
    }
    assert.match(await piped('rpush', 'feed', '-'), /"-" is ambiguous: add --stdin/)
    assert.equal(await piped('rpush', 'feed', '-', '--stdin'), '')
    const args = [path.join(PROJECT_ROOT, 'bin/hearsay'), '--socket', daemon.socket, 'rpush']
    const unpiped = spawnSync(process.execPath, [...args, 'feed', '-'], {
      env: {},
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    assert.equal(String(unpiped.stderr), '')
    const map = await connect({ socket: daemon.socket })
    assert.deepEqual(await map.lrange('feed'), ['text', '-'])
  })
})
