/** Histories at the edge of what a checker knows or excuses. */
import { puts } from '../scenario.ts'
import { formedScenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const EDGES_OF_CHECKS: Regression[] = [
  [
    'a session can miss a write that only a forgotten member has',
    formedScenario(1, { nodes: 3, readers: 1, endMs: 20_000 }, [
      [0, 0, { do: 'only', online: [0, 3] }],
      [1, 100, write(0, ...puts(1, 1, 4))],
      [2, 1_000, { do: 'session', session: 0, node: 3 }],
      [3, 1_100, { do: 'only', online: [1, 2] }],
      [4, 1_200, write(1, ...puts(2, 3, 4))],
      [5, 2_000, { do: 'forget', node: 0, by: [1, 2] }],
      [6, 10_000, { do: 'session', session: 0, node: 1 }],
    ]),
  ],
  [
    'a copy of a disk brings back a command that was never acknowledged',
    formedScenario(
      760002601,
      {
        nodes: 1,
        applications: ['balance'],
        kinds: ['slow links', 'slow disk', 'disk rolled back'],
        hidden: 0,
        endMs: 3204,
        logBytes: Infinity,
        faults: { commitTime: [0, 3000] },
        expiry: { grace: 2000, purgeInterval: 5000, fixedPrefixes: ['sensor'] },
      },
      [
        [
          3,
          1698,
          { do: 'command', node: 0, line: 'INCRBYFLOAT balance *.1; PEXPIRE balance 4000 NX' },
        ],
        [9, 1711, { do: 'copyDisk', node: 0 }],
        [10, 2395, { do: 'restoreDisk', node: 0, copy: 9, downMs: 500 }],
      ],
    ),
  ],
]
