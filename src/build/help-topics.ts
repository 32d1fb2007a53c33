/**
 * Makes the text of help topics from the manual, so that `hearsay help` needs no Markdown parser. A comment such as
 * `<!-- help: expiry, clocks -->` below a heading puts that section, up to the next heading, into these topics.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { lexer } from 'marked'
import type { MarkedToken, Token, Tokens } from 'marked'

import { TOPICS } from '../cli/topics/index.ts'
import { COLUMNS, formatDefinitions, INDENT, wrapText } from '../cli/topics/layout.ts'
import { formatTable } from '../terminal/table.ts'

const MARK = /^<!-- help: (.+) -->/

interface Section {
  page: string
  topics: string[]
  text: string
  /** The other pages of the manual to which its links lead. */
  linkedPages: string[]
}

export function writeHelpTopics(manual: string, out: string): void {
  const sections = readdirSync(manual, { encoding: 'utf8', recursive: true })
    .filter((page) => page.endsWith('.md'))
    .flatMap((page) => extractTopicSections(page, readFileSync(path.join(manual, page), 'utf8')))
  for (const { page, topics } of sections) {
    const stray = topics.find((topic) => !sourcePagesOfTopic(topic).includes(page))
    if (stray !== undefined) throw new Error(`${page} is not a page of the help topic ${stray}`)
  }
  mkdirSync(out, { recursive: true })
  for (const topic of Object.keys(TOPICS).filter((name) => sourcePagesOfTopic(name).length > 0)) {
    writeFileSync(path.join(out, `${topic}.txt`), buildTopic(topic, sections))
  }
}

function sourcePagesOfTopic(topic: string): readonly string[] {
  const source = TOPICS[topic]?.source
  return typeof source === 'object' ? source : []
}

function buildTopic(topic: string, all: readonly Section[]): string {
  const sections = sourcePagesOfTopic(topic).flatMap((page) => {
    const found = all.filter((section) => section.page === page && section.topics.includes(topic))
    if (found.length === 0) throw new Error(`${page} has no section for the help topic ${topic}`)
    return found
  })
  const pages = new Set([
    ...sourcePagesOfTopic(topic),
    ...sections.flatMap(({ linkedPages }) => linkedPages),
  ])
  const manual = wrapText([...pages].map((page) => `docs/${page}`).join(', '), INDENT)
  return `${[...sections.map(({ text }) => text), `IN THE MANUAL\n${manual}`].join('\n\n')}\n`
}

/** The sections of a page that belong to a topic, as text for a terminal. */
export function extractTopicSections(page: string, markdown: string): Section[] {
  const groups: Token[][] = [[]]
  for (const token of lexer(markdown)) {
    if (token.type === 'heading') groups.push([])
    if (token.type !== 'space') groups.at(-1)!.push(token)
  }
  return groups.flatMap(([heading, mark, ...body]) => {
    const topics = MARK.exec(mark?.raw ?? '')?.[1]?.split(', ')
    if (heading === undefined || topics === undefined) return []
    const source = body.map(({ raw }) => raw).join('')
    const linkedPages = [...source.matchAll(/\]\(([\w./-]+\.md)[#)]/g)]
      .map((link) => path.join(path.dirname(page), link[1]!))
      .filter((linked) => !linked.startsWith('../'))
    return [{ page, topics, text: [heading, ...body].map(renderBlock).join('\n\n'), linkedPages }]
  })
}

function renderBlock(token: Token): string {
  const known = token as MarkedToken
  if (known.type === 'heading') return renderInline(known.tokens).toUpperCase()
  if (known.type === 'paragraph') return wrapText(renderInline(known.tokens))
  if (known.type === 'code') return known.text.replaceAll(/^(?=.)/gm, INDENT)
  if (known.type === 'list') return renderList(known)
  if (known.type === 'table') return renderTable(known)
  throw new Error(`a help topic cannot show this: ${token.raw}`)
}

function renderList({ ordered, items }: Tokens.List): string {
  return items
    .map(({ tokens }, at) =>
      wrapText(renderInline(tokens), `${INDENT}${ordered ? `${at + 1}.` : '-'} `),
    )
    .join('\n')
}

/** A table keeps its columns if they fit. Otherwise its first subkeys become terms, with the other subkeys below them. */
function renderTable({ header, rows }: Tokens.Table): string {
  const [head = [], ...body] = [header, ...rows].map((subkeys) =>
    subkeys.map(({ tokens }, column) => renderInline(tokens, column > 0)),
  )
  const widths = head.map((_, at) => Math.max(...[head, ...body].map((row) => row[at]!.length)))
  const aligned = formatTable([head, widths.map((width) => '-'.repeat(width)), ...body], INDENT)
  if (aligned.every((line) => line.length <= COLUMNS)) return aligned.join('\n')
  const rule = '-'.repeat(COLUMNS - INDENT.length)
  if (head.length === 2) return formatDefinitions([head, [rule], ...body])
  const labelled = body.map((row) =>
    row.map((subkey, at) => (at === 0 || subkey === '' ? subkey : `${head[at]}: ${subkey}`)),
  )
  return formatDefinitions([head.slice(0, 1), [rule], ...labelled])
}

/** Code gets quotation marks where it could be read as prose. A link becomes its text. */
function renderInline(tokens: readonly Token[], quotesCode = true): string {
  const parts = (tokens as readonly MarkedToken[]).map((token) => {
    if (token.type === 'codespan') {
      return quotesCode && /^[a-z]+$| /.test(token.text) ? `"${token.text}"` : token.text
    }
    if ('tokens' in token && token.tokens !== undefined)
      return renderInline(token.tokens, quotesCode)
    if (token.type === 'text' || token.type === 'escape') return token.text
    throw new Error(`a help topic cannot show this: ${token.raw}`)
  })
  return parts.join('').replaceAll(/\s+/g, ' ')
}
