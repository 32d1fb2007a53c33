/** What the user asked for, while it runs and when it was refused. */
import { createContext } from 'preact'
import { useContext, useRef, useState } from 'preact/hooks'
import { isOutage } from './server.ts'

/** When the daemon last answered. */
export const AnsweredAt = createContext(0)

export interface Action {
  /** Does nothing while another runs, as after a double click. `event` is that of a form. */
  run: (action: () => Promise<unknown>, event?: Event) => void
  failure: Error | undefined
  isRunning: boolean
}

export function useAction(succeeded?: () => void): Action {
  const [failure, setFailure] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const isBusy = useRef(false)
  const run: Action['run'] = (action, event) => {
    event?.preventDefault()
    if (isBusy.current) return
    isBusy.current = true
    setRunning(true)
    setFailure(undefined)
    void action()
      .then(succeeded, setFailure)
      .finally(() => setRunning((isBusy.current = false)))
  }
  return { run, failure, isRunning }
}

/** The error of an outage ends with that. */
export function Failure({ error }: { error: Error | undefined }) {
  const answeredAt = useContext(AnsweredAt)
  if (error === undefined || (isOutage(error) && error.at < answeredAt)) return null
  return (
    <p class="failure" role="alert">
      Failed: {error.message}
    </p>
  )
}
