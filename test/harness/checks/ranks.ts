/** The ranks of a sorted set or a list say what its subkeys say. */
import type { MapView } from '../../../src/core/data-types/keys/map-view.ts'
import { getRankIndex } from '../../../src/core/data-types/read/rank-access.ts'
import { visibleElements } from '../../../src/core/data-types/read/reading.ts'
import { mergeScores } from '../../../src/core/data-types/read/scores.ts'
import { check } from './check-failure.ts'

export function checkRanks(view: MapView, key: string, tag: 'score' | 'list', wall: number): void {
  const expected = Array.from(visibleElements(view, key, tag, wall), ({ field, value }) => {
    return { field, score: tag === 'score' ? mergeScores(value) : 0 }
  }).sort((a, b) => a.score - b.score || (a.field < b.field ? -1 : 1))
  const ranks = getRankIndex(view, key, tag, wall)
  const found = ranks.slice(0, Infinity)
  const isRight =
    found.length === expected.length &&
    expected.every(
      ({ field, score }, rank) =>
        found[rank]!.field === field &&
        found[rank]!.score === score &&
        ranks.rankOf(field) === rank,
    )
  check(
    isRight,
    'ranks',
    () => `${key} is ranked ${JSON.stringify(found)}, not ${JSON.stringify(expected)}`,
  )
}
