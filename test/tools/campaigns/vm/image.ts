/**
 * The image, under podman in the guest. No container registry is needed: the first stage of the
 * Containerfile runs on the host, and the base image is Node with a few of the guest's programs.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import { textOf } from '../../../harness/terminals.ts'
import { tool } from './root-disk.ts'
import { addressOf, exchange, fromManual, withoutHub, writing } from './site.ts'
import type { Site } from './site.ts'

const [, FIRST_STAGE = '', LAST_STAGE = ''] = textOf('config/Containerfile').split(/^(?=FROM )/m)
const BASE = /^FROM (\S+)/.exec(LAST_STAGE)![1]!

/** Writes `build`, the result of the first stage, and `context`, from which the last one is built. */
export function prepareImage(dir: string, deb: string): void {
  const [app, context] = [path.join(dir, 'build/app'), path.join(dir, 'context')]
  mkdirSync(app, { recursive: true })
  for (const [, instruction, rest = ''] of FIRST_STAGE.matchAll(/^(COPY|RUN) (.*)$/gm)) {
    if (instruction === 'RUN') tool(app, 'sh', '-ec', rest)
    else tool(PROJECT_ROOT, 'sh', '-ec', `cp -r --parents ${rest.replace(/\S+$/, '"$0"')}`, app)
  }
  for (const file of ['package.json', 'bin', 'config'])
    cpSync(path.join(PROJECT_ROOT, file), path.join(context, file), { recursive: true })
  writeFileSync(path.join(context, 'config/Containerfile'), LAST_STAGE)
  const node = 'tar -x --strip-components=4 ./usr/lib/hearsay/node'
  tool(dir, 'sh', '-ec', `dpkg-deb --fsys-tarfile "$0" | ${node}`, deb)
}

export async function image(site: Site): Promise<void> {
  const { vm, hub, networkKey } = site
  await vm.run(`programs=$(echo /bin/sh /usr/bin/{env,ln,chmod,install} /mnt/node)
    libraries=$(ldd $programs | grep -o '/lib[^ ]*' | sort -u)
    libraries+=" /lib/x86_64-linux-gnu/librt.so.1" # for @node-rs/crc32
    tar -chf base.tar --transform 's|^mnt|usr/local/bin|' $programs $libraries
    podman import --change 'ENV PATH=/usr/local/bin:/usr/bin' base.tar ${BASE}`)
  const offline = '--pull=never --network none --layers=false --build-context build=/mnt/build'
  await vm.run(`cd /mnt/context; ${fromManual('podman build').replace('build', `$& ${offline}`)}`)
  await vm.run(`umask 077; mkdir -m 1777 sockets\n${writing('fleet.key', networkKey)}`)
  // In emulation the health check exceeds its timeout, so its command is run separately.
  const start = `podman run -d --name hearsay --network host --read-only --stop-timeout 30 \\
    --no-healthcheck -v hearsay:/var/lib/hearsay -v ./sockets:/run/hearsay \\
    -v ./fleet.key:/etc/hearsay/fleet.key:ro,U -e HEARSAY_BOOTSTRAP=${addressOf(hub)} hearsay`
  const redis = 'redis-cli -s sockets/hearsay-redis.sock'
  await vm.run(start)
  await exchange(site, 'image', redis)
  assert.equal(await vm.run('podman exec hearsay hearsay get image/down'), 'image')
  await vm.run('podman stop hearsay')
  assert.equal(await vm.run('podman inspect --type container -f {{.State.ExitCode}} hearsay'), '0')
  await withoutHub(site, async () => {
    await vm.run(`podman rm hearsay; ${start}`)
    await vm.until('the data of the volume', `[ "$(${redis} GET image/up)" = image ]`)
  })
  const [{ Healthcheck }] = JSON.parse(await vm.run('podman image inspect hearsay'))
  await vm.run(`podman exec hearsay ${Healthcheck.Test.slice(1).join(' ')}`)
}
