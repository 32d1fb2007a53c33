/**
 * What not to build on hearsay: a seat that both sides of a partition sell.
 *
 * `sell` checks that the seat is free, and then takes it. That needs compare-and-set, which hearsay does not have. On one
 * daemon with one seller it seems to work.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

/** Wrong! */
export async function sell(map: Client, seat: string, passenger: string): Promise<void> {
  const taken = await map.get(`seats/${seat}`)
  if (taken !== undefined) {
    console.log(`  ${passenger}: sorry, seat ${seat} is taken`)
    return
  }
  await map.put(`seats/${seat}`, passenger)
  console.log(`  ${passenger}: here is your ticket for seat ${seat}`)
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  await sell(map, '7A', 'anna')
  await sell(map, '7A', 'ben')
}
