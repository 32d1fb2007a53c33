/** Every fixed scenario. They do not change with the generator. */
import { DISKS_AND_CLOCKS } from './disks-and-clocks.ts'
import { EDGES_OF_CHECKS } from './edges-of-checks.ts'
import { FALSE_CLAIMS } from './false-claims.ts'
import { FULL_AND_IDLE } from './full-and-idle.ts'
import { HEARSAY } from './hearsay.ts'
import type { Regression } from './history.ts'
import { ALARMS } from './alarms.ts'
import { ONE_DOT } from './one-dot.ts'
import { REMOVALS } from './removals.ts'
import { STORIES } from './stories.ts'
import { scenarioOf } from './story.ts'
import { UNFINISHED_PULLS } from './unfinished-pulls.ts'
import { VERDICTS } from './verdicts.ts'

export const REGRESSIONS: readonly Regression[] = [
  ...[...STORIES, ...VERDICTS, ...UNFINISHED_PULLS, ...FULL_AND_IDLE].map((story): Regression => [
    story.name,
    scenarioOf(story),
  ]),
  ...DISKS_AND_CLOCKS,
  ...EDGES_OF_CHECKS,
  ...FALSE_CLAIMS,
  ...HEARSAY,
  ...ALARMS,
  ...ONE_DOT,
  ...REMOVALS,
]
