/** One key: its values with who wrote them and when, and everything that can be done with it. */
import { useEffect, useState } from 'preact/hooks'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import { formatCounter } from '../../text/data-types.ts'
import { Failure } from '../action.tsx'
import { Confirm } from '../confirm.tsx'
import { hasText, useEditing } from './draft.ts'
import type { Drafts } from './draft.ts'
import { Expiry } from './expiry.tsx'
import { useNow } from '../hooks.ts'
import type { NameOf } from '../names.ts'
import { NewPart, Parts } from './parts.tsx'
import { fetchKey } from './sibling.ts'
import type { OpenKey, Values } from './sibling.ts'
import { Siblings } from './siblings.tsx'
import { formatKey, write } from '../server.ts'
import { TextValue } from './text-value.tsx'
import { Time } from '../time.tsx'
import { Exact } from './value.tsx'
import { ValueEditor } from './value-editor.tsx'

interface Props {
  /** Percent-encoded. */
  name: string
  /** Grows whenever the key may have changed. */
  version: number
  nameOf: NameOf
  drafts: Drafts
  close: () => void
}

export function Entry({ name, version, nameOf, drafts, close }: Props) {
  const [read, setRead] = useState<{ entry: Values | undefined }>()
  const [failure, setFailure] = useState<Error>()
  const [isDeleting, setDeleting] = useState(false)
  const [reads, setReads] = useState(0)
  useEffect(() => {
    const ended = new AbortController()
    fetchKey(name, ended.signal)
      .then((entry) => {
        setRead({ entry })
        setFailure(undefined)
      })
      .catch((error: Error) => ended.signal.aborted || setFailure(error))
    return () => ended.abort()
  }, [name, version, reads])
  const reload = (): void => setReads((n) => n + 1)
  const editing = useEditing(drafts, name, reload)
  const { draft } = editing
  const entry = read?.entry
  const key = entry && { name, entry, nameOf, editing }
  // The forms are outside of the content, so that they stay when the key goes, or changes its type.
  const added =
    draft.field || draft.member || draft.score || draft.value
      ? draft.kind
      : entry?.siblings[0]!.kind
  return (
    <section class="panel entry" aria-label="Selected key" onClickCapture={ignoreSecondClick}>
      <header>
        <h3 class="mono">
          <Exact text={formatKey(name)} />
        </h3>
        {hasText(draft) && (
          <button type="button" onClick={() => editing.change(undefined)}>
            Discard draft
          </button>
        )}
        {key && (
          <button type="button" class="danger writes" onClick={() => setDeleting(true)}>
            Delete
          </button>
        )}
        <button type="button" class="plain" onClick={close}>
          Close
        </button>
      </header>
      {read === undefined && failure === undefined && <p class="empty">Loading…</p>}
      {draft.edit && (read ?? failure) && (
        <ValueEditor
          key={draft.edit.field}
          {...{ name, entry, editing }}
          edit={draft.edit}
          isKnown={read !== undefined}
        />
      )}
      {key ? <Content {...key} /> : read && <p class="empty">This key is not in the map.</p>}
      {isCollection(added) && <NewPart {...{ name, editing }} type={COLLECTIONS[added]} />}
      {key && <Facts {...key} />}
      <Failure error={editing.failure} />
      <Failure error={failure} />
      {isDeleting && (
        <Confirm
          question={`Delete ${formatKey(name)}?`}
          detail="It is deleted on every daemon."
          verb="Delete"
          close={() => setDeleting(false)}
          action={() => write({ op: 'delete', key: name }).then(reload)}
        />
      )}
    </section>
  )
}

/** After the first click of a double click, another button may have moved under the pointer, such as one that removes. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target as Element).matches('button:not(.counter *)')) return
  event.preventDefault()
  event.stopPropagation()
}

function Content(key: OpenKey) {
  const { siblings, token } = key.entry
  const { kind } = siblings[0]!
  const isOne = siblings.length === 1
  const { edit } = key.editing.draft
  // Below the editor of a string, the key is shown only once it has changed.
  const isEdited = edit?.token === token && edit.field === undefined
  return (
    <>
      <Siblings {...key} />
      {isOne && kind === 'register' && !isEdited && <TextValue {...key} />}
      {isOne && kind === 'counter' && <Counter {...key} />}
      {isOne && kind === 'unknown' && (
        <p class="empty">
          A newer version of hearsay wrote this value. This one keeps it unchanged.
        </p>
      )}
      {isCollection(kind) && <Parts {...key} type={COLLECTIONS[kind]} />}
    </>
  )
}

function Facts(key: OpenKey) {
  const now = useNow()
  const { siblings } = key.entry
  const { kind, time, writer } = siblings[0]!
  return (
    <dl class="facts">
      {siblings.length === 1 && (
        <div>
          <dt>{isCollection(kind) ? 'Created' : 'Written'}</dt>
          <dd>
            by {key.nameOf({ peer: writer })}, <Time at={time.ms} now={now} />
          </dd>
        </div>
      )}
      <div>
        <dt>Expiry</dt>
        <dd>
          <Expiry {...key} now={now} />
        </dd>
      </div>
    </dl>
  )
}

function Counter({ name, entry, editing: { run, isRunning } }: OpenKey) {
  const [by, setBy] = useState('1')
  const sibling = entry.siblings[0]!
  const op = `${sibling.value}${by}`.includes('.') ? 'incrfloat' : 'incr'
  const add = (sign: '' | '-'): void => run(() => write({ op, key: name, by: `${sign}${by}` }))
  const isNumber = /^\d{1,18}(?:\.\d+)?$/.test(by)
  return (
    <div class="counter">
      <output>{formatCounter(sibling.value ?? '')}</output>
      <div class="actions writes">
        <button type="button" disabled={isRunning || !isNumber} onClick={() => add('-')}>
          − Subtract
        </button>
        <input
          class="short"
          inputMode="decimal"
          aria-label="Amount"
          value={by}
          onInput={({ currentTarget }) => setBy(currentTarget.value)}
        />
        <button type="button" disabled={isRunning || !isNumber} onClick={() => add('')}>
          + Add
        </button>
      </div>
    </div>
  )
}
