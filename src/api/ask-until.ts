/** Polls until the fleet has converged. */
import { WAIT_MS_MAX } from './limits.ts'

/** Time between two questions. Without it, each question would be answered "no" at once while a daemon is behind. */
const ASK_AGAIN_MS = 500

interface PollOptions {
  withinMs: number
  /** How long the first question may take. */
  firstMs: number
  /** Whether the caller has stopped waiting for the answer. */
  isOver?: () => boolean
}

/** Returns the last answer. Each question may take twice as long as the one before. */
export async function pollUntilConverged<T extends { converged: boolean }>(
  { withinMs, firstMs, isOver = () => false }: PollOptions,
  ask: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  const deadline = performance.now() + withinMs
  for (let timeoutMs = firstMs; ; timeoutMs = Math.min(2 * timeoutMs, WAIT_MS_MAX)) {
    const answer = await ask(timeoutMs)
    if (answer.converged || isOver() || performance.now() + ASK_AGAIN_MS > deadline) return answer
    await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS))
  }
}
