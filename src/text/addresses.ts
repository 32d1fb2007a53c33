/** Whether a multiaddr is one of a WebSocket. The CLI asks that without loading the parser of multiaddrs. */
export function isWebSocket(address: string): boolean {
  return /\/tcp\/\d+\/(?:tls\/ws|wss?)(?:\/|$)/.test(address)
}
