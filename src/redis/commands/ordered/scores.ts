/** Scores in commands and replies, and sorted sets as the result of a command. */
import { encodeScore } from '../../../core/data-types/index.ts'
import type { NewCollection, RankedElement } from '../../../core/data-types/index.ts'
import { parseScoreText, formatScore } from '../../../api/data-types.ts'
import type { Notify } from '../../pubsub/keyspace-events.ts'
import { aggregateReply, Failure, Scalar } from '../../resp/reply.ts'
import type { Reply } from '../../resp/reply.ts'
import { NOT_A_FLOAT } from '../arguments.ts'
import type { Arguments } from '../arguments.ts'
import type { Write } from '../command.ts'
import { makeWriteThatStoresResult } from '../copying.ts'

export function parseScoreArgument(args: Arguments, at: number, message = NOT_A_FLOAT): number {
  const score = parseScoreText(args.text(at))
  const isUnderflow = score === 0 && /^[^e]*[1-9]/i.test(args.text(at))
  if (score === undefined || isUnderflow) throw new Failure(message)
  return score
}

export function scoreReply(score: number | undefined): Reply {
  return score === undefined ? null : new Scalar(',', formatScore(score))
}

export function memberScoreReply({ field, score }: RankedElement): Reply[] {
  return [field, scoreReply(score)]
}

export function membersReply(members: readonly RankedElement[], withScores: boolean): Reply {
  return withScores
    ? aggregateReply('pairs', members.flatMap(memberScoreReply))
    : members.map(({ field }) => field)
}

/** Replaces a key by the members that `choose` gives at the start. Replies with their number. */
export function makeWriteThatStoresZset(
  key: string,
  readMembers: NewCollection<RankedElement>['read'],
  event: string,
  notify: Notify,
): Write {
  const result: NewCollection<RankedElement> = {
    read: readMembers,
    tag: 'score',
    name: ({ field }) => field,
    value: ({ score }) => encodeScore(score),
  }
  return makeWriteThatStoresResult(key, result, event, notify)
}
