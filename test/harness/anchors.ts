import { readFileSync } from 'node:fs'

const ROOT = new URL('../../../', import.meta.url)

/** The anchors of a page: the explicit ones of rules and known limits, and those that GitHub makes of other headings. */
export function anchorsOf(page: string): Set<string> {
  const text = readFileSync(new URL(page, ROOT), 'utf8')
  return new Set([
    ...Array.from(text.matchAll(/<a id="([\w-]+)">/g), ([, id = '']) => id),
    ...Array.from(text.matchAll(/^#+ (?!<a id=)(.+)$/gm), ([, heading = '']) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  ])
}
