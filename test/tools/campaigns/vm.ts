/** `npm run campaign -- vm`: the packages and the image under a real systemd, as docs/operating/deploy.md deploys them. */
// First, because `waits.ts` reads the variable when it is loaded.
import './vm/timeouts.ts'
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { VERSION } from '../../../src/version.ts'
import { VERSIONS } from '../../compat/released/releases.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import type { ProcessCluster } from '../../harness/daemons.ts'
import { choicesOf, program } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { built } from './upgrade/builds.ts'
import { arm64 } from './vm/arm64.ts'
import { beyondMemory, prepareDocuments } from './vm/beyond-memory.ts'
import { forward } from './vm/forward.ts'
import { image, prepareImage } from './vm/image.ts'
import { journal } from './vm/journal.ts'
import { Machine } from './vm/machine.ts'
import { memory, prepareMemory } from './vm/memory.ts'
import { readme } from './vm/readme.ts'
import { rootDisk, tool, writeDisk } from './vm/root-disk.ts'
import { fullDisk, install, join, move, powerCut, purge, reboot, watchdog } from './vm/service.ts'
import type { Site } from './vm/site.ts'
import { upgrade } from './vm/upgrade.ts'

interface Guest {
  /** Steps in their order. The first `required` of them run whenever a later one is chosen. */
  steps: Record<string, (site: Site) => Promise<void>>
  required: number
  /** Adds files to the guest's /mnt, which has `new.deb`. */
  prepare?: (dir: string) => void
  /** A larger size for the root disk. */
  diskSize?: string
}

const PREVIOUS = VERSIONS.findLast((version) => version !== VERSION)!
/** The short ones first, so that a failure shows early. */
const GUESTS: Guest[] = [
  {
    steps: { upgrade },
    required: 0,
    prepare: (dir) => copyFileSync(previousDeb(), path.join(dir, 'old.deb')),
  },
  { steps: { image }, required: 0, prepare: (dir) => prepareImage(dir, path.join(dir, 'new.deb')) },
  { steps: { journal }, required: 0 },
  {
    steps: {
      install,
      join,
      forward,
      reboot,
      'power-cut': powerCut,
      'full-disk': fullDisk,
      watchdog,
      move,
      memory,
      purge,
    },
    required: 2,
    prepare: prepareMemory,
  },
  {
    steps: { 'beyond-memory': beyondMemory },
    required: 0,
    prepare: prepareDocuments,
    diskSize: '8G',
  },
]
const STEPS = ['arm64', 'readme', ...GUESTS.flatMap(({ steps }) => Object.keys(steps))]

const options = program('npm run campaign -- vm', 'Deploys the packages in a virtual machine.')
  .option(
    '--cache <dir>',
    "where the guest's disk and the previous release are built, and kept",
    path.join(tmpdir(), 'hearsay-vm'),
  )
  .option('--packages <dir>', 'use what "npm run packages" has built, instead of building it')
  .option('--steps <names>', `only these of ${STEPS.join(',')}`, choicesOf(STEPS))
  .parse()
  .opts<{ cache: string; packages?: string; steps?: string[] }>()
const cache = path.resolve(options.cache)
const chosen = options.steps ?? STEPS
const builtArchitectures = new Set<string>()

function buildPackages(root: string, architecture: string): void {
  tool(root, process.execPath, 'dist/src/build/packages/packages.js', architecture)
}

function packageFile(architecture: string, name: string): string {
  if (options.packages !== undefined) return path.resolve(options.packages, name)
  if (!builtArchitectures.has(architecture)) buildPackages(PROJECT_ROOT, architecture)
  builtArchitectures.add(architecture)
  return path.join(PROJECT_ROOT, 'dist/packages', name)
}

function previousDeb(): string {
  const root = path.resolve(built({ builds: cache, old: PREVIOUS }), '../..')
  const deb = path.join(root, `dist/packages/hearsay_${PREVIOUS}_amd64.deb`)
  if (!existsSync(deb)) buildPackages(root, 'x64')
  return deb
}

async function timed(name: string, run: () => Promise<void>): Promise<void> {
  const beganAt = performance.now()
  await run()
  console.log(`${name}: passed in ${Math.round((performance.now() - beganAt) / 1000)} s`)
}

function createMachine(
  fleet: ProcessCluster,
  name: string,
  { prepare, diskSize, network }: Pick<Guest, 'prepare' | 'diskSize'> & { network?: string },
): Machine {
  const dir = path.join(fleet.dir, name)
  const files = path.join(dir, 'files')
  mkdirSync(files, { recursive: true })
  copyFileSync(packageFile('x64', `hearsay_${VERSION}_amd64.deb`), path.join(files, 'new.deb'))
  prepare?.(files)
  writeDisk(files, path.join(dir, 'files.img'), '2G')
  rmSync(files, { recursive: true })
  const vm = new Machine(dir, rootDisk(cache), 'files.img', network)
  if (diskSize !== undefined) vm.growDisk(diskSize)
  fleet.onClose(() => vm.cutPower())
  return vm
}

async function runGuest(guest: Guest): Promise<void> {
  const all = Object.entries(guest.steps)
  const last = all.findLastIndex(([name]) => chosen.includes(name))
  const steps = all.filter(
    ([name], i) => chosen.includes(name) || i < Math.min(guest.required, last),
  )
  if (steps.length === 0) return
  let current = 'the boot'
  const run = async (fleet: ProcessCluster): Promise<void> => {
    const vm = createMachine(fleet, 'guest', guest)
    const { file } = fleet.networkKey()
    // The short timeouts of tests do not suit an emulated peer.
    const repair = { interval: '5s', sessionTimeout: '60s' }
    const hub = await fleet.start({
      name: 'hub',
      settings: { networkKey: file, first: true, repair },
    })
    const site = { vm, hub, networkKey: readFileSync(file, 'utf8') }
    try {
      await vm.boot()
      for (const [name, step] of steps) await timed((current = name), () => step(site))
    } catch (error) {
      console.error(await vm.report())
      throw error
    }
  }
  await withFleet(() => current, run)
}

await campaign(async () => {
  mkdirSync(cache, { recursive: true })
  if (chosen.includes('arm64')) {
    const archive = packageFile('arm64', `hearsay-${VERSION}-linux-arm64.tar.gz`)
    const run = (fleet: ProcessCluster): Promise<void> =>
      timed('arm64', () => arm64(fleet, archive))
    await withFleet(() => 'arm64', run)
  }
  if (chosen.includes('readme')) {
    const run = (fleet: ProcessCluster): Promise<void> =>
      timed('readme', () =>
        readme(fleet.dir, (name, network) => createMachine(fleet, name, { network })),
      )
    await withFleet(() => 'readme', run)
  }
  for (const guest of GUESTS) await runGuest(guest)
  return true
})
