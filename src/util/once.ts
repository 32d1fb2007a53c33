/** A function that runs `task` at its first call only. */
export function once(task: () => void): () => void {
  let hasRun = false
  return () => {
    if (hasRun) return
    hasRun = true
    task()
  }
}
