/** The trials of programs that are no libraries. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { freePort, until } from '../../../harness/daemons.ts'
import type { WireClient } from '../../../harness/redis.ts'
import type { Installation } from './installation.ts'

export const PASSWORD = 'trial'
const SOON = { waitMs: 10_000 }

/** Two daemons, or one redis-server twice. */
export interface Servers {
  ports: [number, number]
  clients: [WireClient, WireClient]
}

/** Runs the program until `check` ends. */
async function beside(
  { dir, env }: Installation,
  [program, ...args]: string[],
  check: (output: () => string) => Promise<unknown>,
): Promise<void> {
  const child = spawn(program!, args, { cwd: dir, env })
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  try {
    await check(() => output)
  } finally {
    child.kill('SIGKILL')
    await closed
  }
}

async function threeKeys({ clients: [a, b] }: Servers): Promise<void> {
  await a.all([
    ['MSET', 'a', 1, 'b', 2],
    ['SETEX', 'c', 600, 3],
  ])
  await until('the keys to arrive', async () => (await b.say('EXISTS a b c')) === ':3', SOON)
}

async function exporter(installation: Installation, servers: Servers): Promise<void> {
  await threeKeys(servers)
  const web = `127.0.0.1:${await freePort()}`
  const redis = [`-redis.addr=127.0.0.1:${servers.ports[1]}`, `-redis.password=${PASSWORD}`]
  const command = ['prometheus-redis-exporter', ...redis, `-web.listen-address=${web}`]
  await beside(installation, command, async (output) => {
    const scrape = () =>
      fetch(`http://${web}/metrics`).then(
        (answer) => answer.text(),
        () => '',
      )
    await until('the exporter to answer', async () => (await scrape()) !== '', SOON)
    const text = await scrape()
    for (const line of [
      /^redis_up 1$/m,
      /^redis_db_keys\{db="db0"\} 3$/m,
      /^redis_db_keys_expiring\{db="db0"\} 1$/m,
      /^redis_commands_total\{cmd="exists"\} [1-9]/m,
      /^redis_memory_used_bytes [1-9]/m,
      /^redis_connected_clients [1-9]/m,
      /^redis_slowlog_length \d/m,
    ]) {
      assert.ok(line.test(text), `no ${line}`)
    }
    assert.doesNotMatch(output(), /level=error/)
  })
}

async function stat(installation: Installation, servers: Servers): Promise<void> {
  await threeKeys(servers)
  const cli = ['redis-cli', '-p', String(servers.ports[1]), '-a', PASSWORD, '--stat', '-i', '0.1']
  // Keys, memory, clients, blocked clients, requests, new requests, connections.
  const line = /^3 +[\d.]+[KMG] +[1-9]\d* +0 +[1-9]\d* \(\+\d+\) +[1-9]/m
  await beside(installation, ['stdbuf', '-oL', ...cli], (output) =>
    until('a line of statistics', () => line.test(output()), SOON),
  )
}

async function rsyslog(installation: Installation, { ports, clients }: Servers): Promise<void> {
  const at = (name: string): string => path.join(installation.dir, name)
  const module = (name: string): string => installation.find(`$LIB/rsyslog/${name}.so`)
  writeFileSync(at('app.log'), 'disk is full\n')
  writeFileSync(
    at('rsyslog.conf'),
    `global(workDirectory="${installation.dir}")
module(load="${module('imfile')}")
module(load="${module('omhiredis')}")
input(type="imfile" file="${at('app.log')}" tag="app")
action(type="omhiredis" server="127.0.0.1" serverport="${ports[0]}" serverpassword="${PASSWORD}" mode="queue" key="log")
`,
  )
  const command = [
    'rsyslogd',
    '-n',
    '-iNONE',
    '-f',
    at('rsyslog.conf'),
    `-M${path.dirname(module('lmnet'))}`,
  ]
  const hasArrived = async () => (await clients[1].say('EXISTS log')) === ':1'
  await beside(installation, command, () => until('the line to arrive', hasArrived, SOON))
  assert.match(await clients[1].say('LRANGE log 0 -1'), /disk is full/)
}

export const TOOLS: Record<
  string,
  (installation: Installation, servers: Servers) => Promise<void>
> = {
  exporter,
  stat,
  rsyslog,
}
