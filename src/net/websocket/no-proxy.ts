/** The list in NO_PROXY, read as curl reads it. Like Go, it also takes a port and a leading `*`. */
import { BlockList, isIP } from 'node:net'

/** `host` has no brackets. A name is not resolved, so ranges match only an IP address. */
export function matchesNoProxy(list: string, host: string, port: number): boolean {
  return list
    .toLowerCase()
    .split(/[,\s]+/)
    .some((entry) => {
      const [, bracketed, plain, ownPort] = /^(?:\[(.*)\]|([^:]*))(?::(\d+))?$/.exec(entry) ?? []
      const pattern = bracketed ?? plain ?? entry
      if (pattern === '' || (ownPort !== undefined && Number(ownPort) !== port)) return false
      if (pattern.startsWith('*')) return host.endsWith(pattern.slice(1))
      return isIP(host) === 0 ? isInDomain(host, pattern) : isInRange(host, pattern)
    })
}

function isInDomain(name: string, domain: string): boolean {
  const dotted = (text: string): string => `.${text.replaceAll(/^\.|\.$/g, '')}`
  return dotted(name).endsWith(dotted(domain))
}

/** `range` is an address, or a range in CIDR notation. A malformed one matches nothing. */
function isInRange(address: string, range: string): boolean {
  const [type, bitsMax] = isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  const [, network = '', bits = bitsMax] = /^([^/]*)(?:\/(\d+))?$/.exec(range) ?? []
  if (isIP(network) !== isIP(address) || Number(bits) > bitsMax) return false
  const subnet = new BlockList()
  subnet.addSubnet(network, Number(bits), type)
  return subnet.check(address, type)
}
