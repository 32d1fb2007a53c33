/** `hearsay help config`: how settings are given, and all of them, from the file that explains them. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { PACKAGE_ROOT } from '../../package-root.ts'

const CONFIG_DIR = path.join(PACKAGE_ROOT, 'config')

export function configTopic(): string {
  const settings = readFileSync(path.join(CONFIG_DIR, 'default.yaml'), 'utf8')
  return `
SETTINGS OF HEARSAYD

A daemon runs without any. "hearsayd --help" lists those that have a flag.
If a setting is wrong, the daemon does not start, and names its file and line.

PROFILES

  ${path.join(CONFIG_DIR, 'one-machine.yaml')}
  ${path.join(CONFIG_DIR, 'lan.yaml')}
  ${path.join(CONFIG_DIR, 'wan.yaml')}
  ${path.join(CONFIG_DIR, 'metered.yaml')}

Each has only the settings that differ from the defaults, with the reason. Copy
one to /etc/hearsay/hearsay.yaml and adapt it. In the same directory:

  hearsayd.service   for systemd; its first lines say how to install it
  hearsay-append@.service    the same for "hearsay append --journal"
  hearsay-forward@.service   the same for "hearsay forward" and "hearsay mirror"
  Containerfile      for podman and docker
  alerts.yaml        alerts for Prometheus

ALL SETTINGS, WITH THEIR DEFAULTS

${settings.replace(/^(?=.)/gm, '  ')}`
}
