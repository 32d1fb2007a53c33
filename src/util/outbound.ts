/** What all outbound HTTP and TLS connections have in common. They behave as those of curl do. */
import type { SecureContextOptions } from 'node:tls'
import { VERSION } from '../version.ts'

/** Web application firewalls commonly refuse a request without one. */
export const USER_AGENT = { 'user-agent': `hearsay/${VERSION}` }

/** Makes each certificate of `ca` a trust anchor, so an issuing CA needs no root beside it. */
export function trustAnchorOptions(ca: string | Buffer | undefined): SecureContextOptions {
  return ca === undefined ? {} : { ca, allowPartialTrustChain: true }
}
