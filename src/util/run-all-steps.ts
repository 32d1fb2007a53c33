/** Runs work that could pause between its steps, without a pause. */
export function runAllSteps<Result>(steps: Generator<unknown, Result>): Result {
  let step = steps.next()
  while (step.done !== true) step = steps.next()
  return step.value
}
