/** One shared timer for all tasks that run every second. Separate timers would each wake an idle process. */

const EVERY_MS = 1_000

const tasks = new Set<() => void>()
let timer: NodeJS.Timeout | undefined

/** Returns a function that ends it. The timer alone does not keep the process running. */
export function runEverySecond(task: () => void): () => void {
  tasks.add(task)
  timer ??= setInterval(() => {
    for (const each of tasks) each()
  }, EVERY_MS).unref()
  return () => {
    tasks.delete(task)
    if (tasks.size > 0) return
    clearInterval(timer)
    timer = undefined
  }
}
