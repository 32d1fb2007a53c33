/** Imports from real Redis and Valkey servers. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { SAMPLE_COMMANDS, SNAPSHOTS } from '../../integration/import/snapshot-sample.ts'
import { ProcessCluster, PROJECT_ROOT } from '../../harness/daemons.ts'
import { compareImports, rewriteAppendOnlyFile, startRedis } from '../../harness/redis-source.ts'

const USAGE = `npm run campaign -- import-trial [--seeds N] [--keys N] [--record] [PROGRAM...]

Each PROGRAM is a redis-server or a valkey-server. Random data must be equal in
hearsay after an import of its snapshot, its append-only file, and the server.

  --seeds N   runs for each server (4)
  --keys N    instead: import N keys in each way; print time and peak memory
  --record    instead: write the sample snapshots of the tests`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seeds: { type: 'string', default: '4' },
    keys: { type: 'string' },
    record: { type: 'boolean' },
    help: { type: 'boolean' },
  },
})

if (values.help === true) {
  console.log(USAGE)
  process.exit(0)
}

const PRINT_PEAK =
  'data:text/javascript,process.on("exit",()=>console.log(process.resourceUsage().maxRSS))'

async function compare(fleet: ProcessCluster, program: string): Promise<void> {
  const daemon = await fleet.start()
  for (let seed = 1; seed <= Number(values.seeds); seed++) {
    const preamble = seed % 4 === 0 ? 'no' : 'yes'
    const lines = await compareImports(fleet, daemon, { program, seed, commands: 8000, preamble })
    for (const line of lines) console.log(`${program}, seed ${seed}, ${line}`)
  }
}

async function measure(fleet: ProcessCluster, program: string): Promise<void> {
  const keys = Number(values.keys)
  const redis = await startRedis(fleet, ['--appendonly', 'yes'], program)
  for (let from = 0; from < keys; from += 1000) {
    const pairs = Array.from({ length: Math.min(1000, keys - from) }, (_, at) => [
      `key:${from + at}`,
      `value ${from + at}`.padEnd(32, '.'),
    ])
    await redis.client.ask('MSET', ...pairs.flat())
  }
  await rewriteAppendOnlyFile(redis)
  await redis.client.ask('APPEND', 'key:0', 'changed')
  await redis.client.ask('SAVE')
  for (const source of ['dump.rdb', 'appendonlydir', 'redis.sock']) {
    const daemon = await fleet.start()
    const command = [path.join(PROJECT_ROOT, 'bin/hearsay'), '--socket', daemon.socket, 'import']
    const start = performance.now()
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ['--import', PRINT_PEAK, ...command, source],
      { cwd: redis.dir },
    )
    const seconds = ((performance.now() - start) / 1000).toFixed(1)
    assert.equal((await daemon.client.status()).keys, keys)
    console.log(`${source}: ${keys} keys, ${seconds} s, ${Math.round(Number(stdout) / 1024)} MiB`)
    await daemon.kill()
  }
}

async function record(fleet: ProcessCluster, program: string): Promise<void> {
  const { client, dir } = await startRedis(fleet, ['--maxmemory-policy', 'allkeys-lru'], program)
  await client.all([...SAMPLE_COMMANDS, ['SAVE']])
  const versions = (await client.say('INFO server')).matchAll(/(\w+)_version:(\d+\.\d+)/g)
  const [, name, version] = [...versions].findLast(([, one]) => /^(?:redis|valkey)$/.test(one!))!
  copyFileSync(path.join(dir, 'dump.rdb'), path.join(SNAPSHOTS, `${name}-${version}.rdb`))
}

const task = values.record === true ? record : values.keys === undefined ? compare : measure
for (const program of positionals.length > 0 ? positionals : ['redis-server']) {
  const fleet = new ProcessCluster()
  try {
    await task(fleet, program)
  } finally {
    await fleet.close()
  }
}
