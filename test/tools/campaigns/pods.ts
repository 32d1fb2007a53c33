/** `npm run campaign -- pods`: replaces every one of five identical daemons ten times under writes (`scenarios/pods.ts`). Needs root. */
import { program, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { replacePods } from './scenarios/pods.ts'

const { pods, rounds } = program(
  'npm run campaign -- pods',
  'Replaces identical daemons behind one DNS name.',
)
  .option('--pods <n>', 'daemons at a time', wholeNumber(2), 5)
  .option('--rounds <n>', 'how often each is replaced', wholeNumber(1), 10)
  .parse()
  .opts<{ pods: number; rounds: number }>()

await campaign(async () => {
  for (const keepsNames of [false, true]) {
    const kind = keepsNames
      ? 'with the names of their predecessors'
      : 'with new names and leaveOnStop'
    const writes = await withFleet(
      () => kind,
      (fleet) => replacePods(fleet, { pods, rounds, keepsNames }),
    )
    console.log(
      `${pods * rounds} replacements ${kind}: none of ${writes} acknowledged writes is lost, no ready daemon was empty, doctor is content`,
    )
  }
  return true
})
