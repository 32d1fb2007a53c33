/** What the user asked for, while it runs and when it was refused. */
import { useState } from 'preact/hooks'

export interface Action {
  run: (action: () => Promise<void>) => Promise<void>
  failure: Error | undefined
  isRunning: boolean
}

export function useAction(): Action {
  const [failure, setFailure] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const run = async (action: () => Promise<void>): Promise<void> => {
    setRunning(true)
    setFailure(undefined)
    try {
      await action()
    } catch (error) {
      setFailure(error as Error)
    }
    setRunning(false)
  }
  return { run, failure, isRunning }
}

export function Failure({ error }: { error: Error | undefined }) {
  if (error === undefined) return null
  return (
    <p class="failure" role="alert">
      Failed: {error.message}
    </p>
  )
}
