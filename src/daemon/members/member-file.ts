/**
 * The member list across restarts: `members.json` in the data directory. If the file cannot be read, it is moved aside, and
 * peers send the list again.
 *
 * Version 0.2.0 reads `members`, and refuses more than 1,024. So those that it must not list are under `others`: this
 * daemon, members that are gone or forgotten, and the rest of a longer list. Releases up to 0.3.0 ignore `silent`.
 */
import * as z from 'zod'
import { DROPPED_MEMBERS_MAX } from '../../core/members/member-list.ts'
import type { StoredMember } from '../../core/members/member-entry.ts'
import { MEMBERS_MAX } from '../../core/members/record.ts'
import type { Log } from '../../log.ts'
import { CacheFile } from '../../store/state-file.ts'

const LISTED_MAX = 1024

const SavedMember = z.object({
  peer: z.string(),
  name: z.string().optional(),
  release: z.string().optional(),
  record: z
    .base64()
    .transform((text) => Buffer.from(text, 'base64'))
    .optional(),
  isForgotten: z.boolean().optional(),
  isOverdue: z.boolean().optional(),
  firstSeen: z.number(),
  lastSeen: z.number(),
  dots: z.number().optional(),
  configuredAt: z.array(z.string()).optional(),
})
const Content = z.object({
  version: z.literal(1),
  members: z.array(SavedMember).max(LISTED_MAX),
  others: z.array(SavedMember).max(MEMBERS_MAX).optional(),
  silent: z.array(SavedMember).max(DROPPED_MEMBERS_MAX).optional(),
})

/** What only this daemon knows of a member. */
export interface LocalNotes {
  /** How many changes it had seen at the last comparison. */
  dots?: number | undefined
  /** The configured addresses at which it answered. */
  configuredAt?: string[] | undefined
}

export type SavedMember = StoredMember & LocalNotes

export interface MemberLists {
  /** The members that version 0.2.0 should list after a downgrade. */
  listed: readonly SavedMember[]
  hidden: readonly SavedMember[]
  silent: readonly SavedMember[]
}

export function createMemberFile(path: string, log: Log): CacheFile<MemberLists> {
  return new CacheFile(path, 'the list of members', { decode, encode }, log)
}

function decode(json: unknown): MemberLists {
  const { members, others = [], silent = [] } = Content.parse(json)
  return { listed: members, hidden: others, silent }
}

function encode({ listed, hidden, silent }: MemberLists): string {
  return JSON.stringify({
    version: 1,
    members: listed.slice(0, LISTED_MAX).map(toJson),
    others: [...listed.slice(LISTED_MAX), ...hidden].map(toJson),
    ...(silent.length > 0 && { silent: silent.map(toJson) }),
  })
}

function toJson({ record, ...rest }: SavedMember): object {
  return { ...rest, record: record && Buffer.from(record).toString('base64') }
}
