/** Self-signed certificates, made by openssl. */
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Empty, or the end of the title of a test that cannot run here. */
export const lackOfOpenssl = (): string =>
  spawnSync('openssl', ['version']).status === 0 ? '' : ' (skipped: needs openssl)'

/** Writes a certificate for one day with its key, and returns the certificate. */
export function certify(
  files: { tlsCertFile: string; tlsKeyFile: string },
  address = '127.0.0.1',
  name?: string,
): Buffer {
  const names = `IP:${address}${name === undefined ? '' : `,DNS:${name}`}`
  const line = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=hearsay -addext subjectAltName=${names}`
  const out = ['-out', files.tlsCertFile, '-keyout', files.tlsKeyFile]
  execFileSync('openssl', [...line.split(' '), ...out], { stdio: 'ignore' })
  return readFileSync(files.tlsCertFile)
}
