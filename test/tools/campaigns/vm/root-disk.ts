/** The guest's kernel and root disk: Debian 12 with systemd and podman, and without Node. */
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { textOf } from '../../../harness/terminals.ts'

export interface RootDisk {
  kernel: string
  image: string
}

const PACKAGES =
  'systemd,systemd-sysv,dbus,kmod,iproute2,passwd,procps,curl,redis-tools,podman,crun'
/** They cost boot time, or wait for udev. */
const MASKED = [
  'getty.target',
  'serial-getty@ttyS0.service',
  'timers.target',
  'systemd-logind.service',
]
const FILES = {
  'etc/hostname': 'vm\n',
  'etc/containers/storage.conf': `[storage]
driver = "overlay"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
`,
  // Without a default route, the guest reaches only the loopback interface of the host.
  'etc/systemd/system/devices.service': `[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=true
ExecStart=modprobe -a virtio_pci virtio_net overlay
ExecStart=ip address add 10.0.2.15/24 dev eth0
ExecStart=ip link set eth0 up
ExecStart=mount -o ro /dev/nvme0n2 /mnt
`,
  'etc/systemd/system/agent.service': `[Unit]
Requires=devices.service
After=devices.service
[Service]
User=root
ExecStart=/usr/local/sbin/agent
`,
}

export function tool(cwd: string, program: string, ...args: string[]): string {
  return execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' })
}

/** Writes an ext4 image with the files of a directory. */
export function writeDisk(from: string, image: string, size: string): void {
  const eager = 'lazy_itable_init=0,lazy_journal_init=0'
  tool(from, 'mke2fs', '-q', '-F', '-t', 'ext4', '-E', eager, '-d', '.', image, size)
}

/** Built once for each cache directory. */
export function rootDisk(cache: string): RootDisk {
  const disk = { kernel: path.join(cache, 'vmlinuz'), image: path.join(cache, 'root.img') }
  if (existsSync(disk.image)) return disk
  const scratch = path.join(cache, 'scratch')
  const root = path.join(scratch, 'root')
  rmSync(scratch, { recursive: true, force: true })
  mkdirSync(scratch)
  tool(scratch, 'mmdebstrap', '--variant=apt', `--include=${PACKAGES}`, 'bookworm', root)
  copyFileSync(installKernel(scratch, root), disk.kernel)
  for (const [file, text] of Object.entries(FILES)) writeFileSync(path.join(root, file), text)
  const agent = textOf('test/tools/campaigns/vm/agent.sh')
  writeFileSync(path.join(root, 'usr/local/sbin/agent'), agent, { mode: 0o755 })
  const units = path.join(root, 'etc/systemd/system')
  symlinkSync('../agent.service', path.join(units, 'multi-user.target.wants/agent.service'))
  for (const unit of MASKED) symlinkSync('/dev/null', path.join(units, unit))
  writeDisk(root, path.join(scratch, 'root.img'), '3G')
  renameSync(path.join(scratch, 'root.img'), disk.image)
  rmSync(scratch, { recursive: true })
  return disk
}

/** Returns the kernel's path. The cloud kernel has NVMe and ext4 built in, so it needs no initrd. */
function installKernel(scratch: string, root: string): string {
  const depends = tool(scratch, 'apt-cache', 'depends', 'linux-image-cloud-amd64')
  const version = /Depends: linux-image-(\S+)/.exec(depends)![1]!
  tool(scratch, 'apt-get', 'download', `linux-image-${version}`)
  const deb = readdirSync(scratch).find((file) => file.endsWith('.deb'))!
  tool(scratch, 'dpkg-deb', '-x', deb, 'kernel')
  tool(scratch, 'cp', '-a', 'kernel/lib/modules', path.join(root, 'usr/lib'))
  tool(scratch, 'chroot', root, '/usr/sbin/depmod', version)
  return path.join(scratch, 'kernel/boot', `vmlinuz-${version}`)
}
