/**
 * The member list across restarts: `members.json` in the data directory. If the file cannot be read, it is moved aside, and
 * peers send the list again.
 *
 * Members are written under `others`, because 0.9.0 refuses more than 1,024 under `members`. Its files have both lists.
 */
import * as z from 'zod'
import { DROPPED_MEMBERS_MAX } from '../../core/members/member-list.ts'
import type { StoredMember } from '../../core/members/member-entry.ts'
import { MEMBERS_MAX } from '../../core/members/record.ts'
import type { Log } from '../../log.ts'
import { CacheFile } from '../../store/state-file.ts'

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
  members: z.array(SavedMember).max(MEMBERS_MAX),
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
  members: readonly SavedMember[]
  silent: readonly SavedMember[]
}

export function createMemberFile(path: string, log: Log): CacheFile<MemberLists> {
  return new CacheFile(path, 'the list of members', { decode, encode }, log)
}

function decode(json: unknown): MemberLists {
  const { members, others = [], silent = [] } = Content.parse(json)
  return { members: [...members, ...others], silent }
}

function encode({ members, silent }: MemberLists): string {
  return JSON.stringify({
    version: 1,
    members: [],
    others: members.map(toJson),
    ...(silent.length > 0 && { silent: silent.map(toJson) }),
  })
}

function toJson({ record, ...rest }: SavedMember): object {
  return { ...rest, record: record && Buffer.from(record).toString('base64') }
}
