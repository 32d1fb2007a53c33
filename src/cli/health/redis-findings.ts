/** What `doctor` says about Redis clients. Never a problem: the daemon is healthy, and only its clients can tell whether it matters. */
import type { RedisStatus } from '../../api/daemon.ts'
import { formatCount } from '../../text/quantities.ts'

const COMMANDS_SHOWN_MAX = 8

type Result = { level: 'ok' | 'note'; text: string }

export function diagnoseRefusedCommands({ refused }: RedisStatus): Result {
  if (refused.length === 0) return { level: 'ok', text: 'no Redis command was refused' }
  const shown = refused.toSorted((a, b) => b.count - a.count).slice(0, COMMANDS_SHOWN_MAX)
  const each = [...new Set(shown.map(({ reason }) => reason))].map((reason) => {
    const commands = shown.filter((one) => one.reason === reason)
    const names = commands.map((one) => `${one.command} (${formatCount(one.count, 'time')})`)
    return `${names.join(', ')}: ${reason.replace(/\.$/, '')}.`
  })
  const more = refused.length - shown.length
  const rest = more > 0 ? ` "hearsay metrics" has ${formatCount(more, 'more command')}.` : ''
  const text = `Redis commands were refused since the start, and libraries may hide that. ${each.join(' ')}${rest}`
  return { level: 'note', text }
}

export function diagnoseLockConflicts({ nxConflicts }: RedisStatus): Result {
  if (nxConflicts.count === 0) return { level: 'ok', text: 'no SET NX met a concurrent value' }
  const keys = nxConflicts.latest.map(
    ({ key, database }) => JSON.stringify(key) + (database === 0 ? '' : ` in database ${database}`),
  )
  const text =
    `${formatCount(nxConflicts.count, 'time')} since the start, SET NX succeeded here while another machine wrote a different value, ` +
    `most recently to ${keys.join(', ')}. If such a key is a lock, it had two holders: each daemon decides alone, so hearsay ` +
    'cannot lock between machines. Take that lock from one daemon only, or from a system with consensus such as etcd. For a cache it is harmless.'
  return { level: 'note', text }
}
