/** Plays the recipe docs/examples/profile.ts on three daemons. */
import {
  addPoints,
  conflictsOf,
  edit,
  getProfile,
  withConflicts,
} from '../../../../docs/examples/profile.ts'
import type { Session } from '../../../../src/client/index.ts'
import type { Scene } from './scene.ts'

const bioIn = async (session: Session) => (await getProfile(session, 'anna'))?.bio

export async function play({ berlin, oslo, rome, partition, heal }: Scene): Promise<void> {
  const laptop = berlin.session()
  await edit(laptop, 'anna', { bio: 'Sailor' })
  // With the session's token, a read on another daemon waits for this write.
  console.log(`oslo reads: ${await bioIn(oslo.session(laptop.token))}`)
  console.log(`rome reads: ${await bioIn(rome.session(laptop.token))}`)

  await partition()
  await edit(laptop, 'anna', { bio: 'Captain' })
  await addPoints(laptop, 'anna', 5)
  console.log('\nrome is partitioned; in berlin anna changes the bio, and gets 5 points')
  console.log(`berlin reads: ${await bioIn(laptop)}`)
  const moved = rome.session(laptop.token, { timeoutMs: 500 })
  const answer = await bioIn(moved).catch(({ code }: { code: string }) => code)
  console.log(`rome does not show that session its past: ${answer}`)

  const phone = rome.session()
  console.log(`in a new session, rome still reads: ${await bioIn(phone)}`)
  await edit(phone, 'anna', { bio: 'Sailor, now in Rome', city: 'Rome' })
  await addPoints(phone, 'anna', 3)
  console.log('there anna changes the old bio and the city, and gets 3 points')

  await heal()
  console.log('\nthe partition heals')
  for (const [name, map] of Object.entries({ berlin, oslo, rome })) {
    const { bio, city, points } = (await getProfile(map.session(), 'anna'))!
    console.log(`${name} reads: ${bio} (${city}, ${points} points)`)
  }
  console.log(`profiles with conflicts: ${(await withConflicts(oslo)).join()}`)
  const inOslo = oslo.session(laptop.token)
  const { bio: both = [] } = await conflictsOf(inOslo, 'anna')
  console.log(`both are kept: ${both.map(String).toSorted().join(' | ')}`)

  await edit(inOslo, 'anna', { bio: 'Captain, now in Rome' })
  const back = berlin.session(inOslo.token)
  console.log(`\nanna chooses; berlin reads: ${await bioIn(back)}`)
  console.log(`conflicts that are left: ${(await withConflicts(back)).length}`)
}
