/** Whether a multiaddr is one of a WebSocket. The CLI asks that without loading the parser of multiaddrs. */
export function isWebSocket(address: string): boolean {
  return /\/tcp\/\d+\/(?:tls\/ws|wss?)(?:\/|$)/.test(address)
}

/** Whether the `hostname` of a URL names this machine. */
export function isLoopbackHost(hostname: string): boolean {
  return /^(?:localhost|127\.\d+\.\d+\.\d+|\[::1\])$/.test(hostname)
}
