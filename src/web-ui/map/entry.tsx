/** One key: its values with who wrote them and when, and everything that can be done with it. */
import { useEffect, useState } from 'preact/hooks'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import { formatCounter } from '../../text/data-types.ts'
import { Failure, useAction } from '../action.tsx'
import { Confirm } from '../confirm.tsx'
import { Expiry } from './expiry.tsx'
import { useNow } from '../hooks.ts'
import type { NameOf } from '../names.ts'
import { Parts } from './parts.tsx'
import type { Sibling, Values } from './sibling.ts'
import { Siblings } from './siblings.tsx'
import { fetchJson, Refused, formatKey, write } from '../server.ts'
import { TextValue } from './text-value.tsx'
import { Time } from '../time.tsx'

interface Props {
  /** Percent-encoded. */
  name: string
  /** Grows whenever the key may have changed. */
  version: number
  nameOf: NameOf
  close: () => void
}

export function Entry({ name, version, nameOf, close }: Props) {
  const [entry, setEntry] = useState<Values | 'absent'>()
  const [failure, setFailure] = useState<Error>()
  const [isDeleting, setDeleting] = useState(false)
  const [reads, setReads] = useState(0)
  useEffect(() => {
    const ended = new AbortController()
    fetchJson<Values>(`/key?key=${name}`, ended.signal)
      .then((found) => {
        setEntry(found)
        setFailure(undefined)
      })
      .catch((error: unknown) => {
        if (ended.signal.aborted) return
        if (error instanceof Refused && error.code === 'NOT_FOUND') setEntry('absent')
        else setFailure(error as Error)
      })
    return () => ended.abort()
  }, [name, version, reads])
  const reload = (): void => setReads((n) => n + 1)
  const isThere = entry !== undefined && entry !== 'absent'
  return (
    <section class="panel entry" aria-label="Selected key">
      <header>
        <h3 class="mono">{formatKey(name)}</h3>
        {isThere && (
          <button type="button" class="danger writes" onClick={() => setDeleting(true)}>
            Delete
          </button>
        )}
        <button type="button" class="plain" onClick={close}>
          Close
        </button>
      </header>
      <Failure error={failure} />
      {entry === undefined && failure === undefined && <p class="empty">Loading…</p>}
      {entry === 'absent' && <p class="empty">This key is not in the map.</p>}
      {isThere && <Content name={name} entry={entry} nameOf={nameOf} reload={reload} />}
      {isDeleting && (
        <Confirm
          question={`Delete ${formatKey(name)}?`}
          detail="It is deleted on every daemon."
          verb="Delete"
          close={() => setDeleting(false)}
          action={async () => {
            await write({ op: 'delete', key: name })
            reload()
          }}
        />
      )}
    </section>
  )
}

interface ContentProps {
  name: string
  entry: Values
  nameOf: NameOf
  reload: () => void
}

function Content({ name, entry, nameOf, reload }: ContentProps) {
  const now = useNow()
  const [shown] = entry.siblings
  if (shown === undefined) return null
  const { kind, time, writer } = shown
  const isOne = entry.siblings.length === 1
  return (
    <>
      <Siblings name={name} entry={entry} nameOf={nameOf} reload={reload} />
      {isOne && kind === 'register' && (
        <TextValue name={name} sibling={shown} token={entry.token} reload={reload} />
      )}
      {isOne && kind === 'counter' && <Counter name={name} sibling={shown} reload={reload} />}
      {isOne && kind === 'unknown' && (
        <p class="empty">
          A newer version of hearsay wrote this value. This one keeps it unchanged.
        </p>
      )}
      {isCollection(kind) && (
        <Parts name={name} type={COLLECTIONS[kind]} entry={entry} nameOf={nameOf} reload={reload} />
      )}
      <dl class="facts">
        {isOne && (
          <div>
            <dt>{isCollection(kind) ? 'Created' : 'Written'}</dt>
            <dd>
              by {nameOf({ peer: writer })}, <Time at={time.ms} now={now} />
            </dd>
          </div>
        )}
        <div>
          <dt>Expiry</dt>
          <dd>
            <Expiry
              name={name}
              at={shown.expiresAt}
              isFixed={shown.fixed === true}
              now={now}
              reload={reload}
            />
          </dd>
        </div>
      </dl>
    </>
  )
}

function Counter({
  name,
  sibling,
  reload,
}: {
  name: string
  sibling: Sibling
  reload: () => void
}) {
  const [by, setBy] = useState('1')
  const { run, failure, isRunning } = useAction()
  const isFloat = `${sibling.value}${by}`.includes('.')
  const add = (sign: '' | '-'): void => {
    void run(async () => {
      await write({ op: isFloat ? 'incrfloat' : 'incr', key: name, by: `${sign}${by}` })
      reload()
    })
  }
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
      <Failure error={failure} />
    </div>
  )
}
