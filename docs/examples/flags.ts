/**
 * Feature flags that reach every machine, and a report of which machines have applied them.
 *
 * Each program keeps a copy of the flags in memory, so checking one costs nothing. It writes back the value that it has
 * applied, so anybody can see who still runs with the old one.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

/** For every program. */
export class Flags {
  readonly #map: Client
  readonly #machine: string
  readonly #flags = new Map<string, string>()

  constructor(map: Client, machine: string) {
    this.#map = map
    this.#machine = machine
  }

  isOn(name: string): boolean {
    return this.#flags.get(name) === 'on'
  }

  /** Keeps the copy up to date until `signal` aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    for await (const { key, value = 'off' } of this.#map.watch('flags/', { signal })) {
      const name = key.slice('flags/'.length)
      this.#flags.set(name, value)
      await this.#map.put(`flags-applied/${name}/${this.#machine}`, value)
    }
  }
}

/** For the operator: the value that each machine has applied, as far as this daemon knows. */
export async function applied(map: Client, name: string): Promise<string> {
  const prefix = `flags-applied/${name}/`
  const machines: string[] = []
  for await (const { key, value } of map.list(prefix)) {
    machines.push(`${key.slice(prefix.length)} ${value}`)
  }
  return machines.join(', ')
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const flags = new Flags(map, 'web-1')
  const stop = new AbortController()
  const following = flags.follow(stop.signal)

  await map.put('flags/new-checkout', 'on')
  for await (const { value } of map.watch('flags-applied/new-checkout/web-1')) {
    if (value === 'on') break
  }
  console.log(flags.isOn('new-checkout'), await applied(map, 'new-checkout'))
  stop.abort()
  await following
}
