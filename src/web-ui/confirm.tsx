/** A question before something that cannot be undone. */
import { useEffect, useRef } from 'preact/hooks'
import { Failure, useAction } from './action.tsx'

interface Props {
  question: string
  detail: string
  verb: string
  action: () => Promise<unknown>
  close: () => void
}

export function Confirm({ question, detail, verb, action, close }: Props) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, failure, isRunning } = useAction(close)
  useEffect(() => dialog.current!.showModal(), [])
  return (
    <dialog ref={dialog} onClose={close}>
      <h3>{question}</h3>
      <p>{detail}</p>
      <Failure error={failure} />
      <div class="actions">
        <button type="button" onClick={() => dialog.current!.close()}>
          Cancel
        </button>
        <button type="button" class="danger" disabled={isRunning} onClick={() => run(action)}>
          {verb}
        </button>
      </div>
    </dialog>
  )
}
