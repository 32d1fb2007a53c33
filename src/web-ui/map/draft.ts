/**
 * What was typed for a key, and is not written yet. The page keeps one draft for each key, above all forms and views, so only
 * a write that succeeds, or the user, ends it.
 */
import { useEffect, useState } from 'preact/hooks'
import type { Collection, Column } from '../../api/data-types.ts'
import { parseDuration } from '../../config/units.ts'
import { useAction } from '../action.tsx'
import type { Action } from '../action.tsx'

/** The name of the draft of the form for a new key. No key is empty. */
export const NEW_KEY = ''

type Texts = Partial<Record<Column | 'key' | 'ttl' | 'text', string | undefined>>

export interface Draft extends Texts {
  /** The type for which the columns were typed. */
  kind?: Collection | 'string' | 'counter'
  /** Present while the editor is open. `text` is its content, once that is changed. */
  edit?: Edit | undefined
}

/** What the user saw when the editor opened. What others write meanwhile is not replaced. */
export interface Edit {
  first: string
  token: string
  field?: string
  /** The key had values of several types, which no token replaces. */
  replacesAll?: boolean
}

export interface Drafts {
  all: ReadonlyMap<string, Draft>
  change: (name: string, change: Draft | undefined) => void
  /** The names of those with text that would be lost. */
  unwritten: string[]
}

export function useDrafts(): Drafts {
  const [all, setAll] = useState<ReadonlyMap<string, Draft>>(new Map())
  const unwritten = [...all].filter(([, draft]) => hasText(draft)).map(([name]) => name)
  useEffect(() => {
    const ask = (event: Event): void => event.preventDefault()
    if (unwritten.length > 0) window.addEventListener('beforeunload', ask)
    return () => window.removeEventListener('beforeunload', ask)
  }, [unwritten.length])
  const change: Drafts['change'] = (name, changed) =>
    setAll((before) =>
      new Map(before).set(name, changed ? { ...before.get(name), ...changed } : {}),
    )
  return { all, change, unwritten }
}

export function hasText({ kind: _kind, edit: _edit, text, ...texts }: Draft): boolean {
  return text !== undefined || Object.values(texts).some(Boolean)
}

/** The draft of the open key, and its one action at a time. */
export interface Editing extends Action {
  draft: Draft
  change: (change: Draft | undefined) => void
  /** The properties of an input. It takes no text during a write, whose success clears it. */
  input: (name: keyof Texts, more?: Draft) => Input
}

interface Input {
  value: string
  readOnly: boolean
  onInput: (event: { currentTarget: { value: string } }) => void
}

/** `written` is called after each action that succeeds. */
export function useEditing(drafts: Drafts, name: string, written?: () => void): Editing {
  const action = useAction(written)
  const draft = drafts.all.get(name) ?? {}
  const change: Editing['change'] = (changed) => drafts.change(name, changed)
  const input: Editing['input'] = (text, more) => ({
    value: draft[text] ?? '',
    readOnly: action.isRunning,
    onInput: ({ currentTarget }) => change({ ...more, [text]: currentTarget.value }),
  })
  return { ...action, draft, change, input }
}

/** Undefined if no TTL is typed. A number without a unit is refused, because a wrong guess would delete the key. */
export function ttlOf({ ttl = '' }: Draft): number | undefined {
  const text = ttl.trim().toLowerCase()
  if (text === '') return undefined
  const ms = parseDuration(text.replace(/(sec|second|min|minute|hour|day)s?$/, (unit) => unit[0]!))
  if (ms === undefined || ms === 0)
    throw new Error(
      `a TTL is a number above 0 with a unit, such as 60s, 10m, 1h or 7d; found ${text}`,
    )
  return ms
}
