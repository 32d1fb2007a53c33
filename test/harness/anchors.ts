import { readFileSync } from 'node:fs'

const ROOT = new URL('../../../', import.meta.url)

/** The anchors of a page's headings, as GitHub makes them. The heading of a rule has an explicit one. */
export function anchorsOf(page: string): Set<string> {
  const headings = [...readFileSync(new URL(page, ROOT), 'utf8').matchAll(/^#+ (.+)$/gm)]
  return new Set(
    headings.map(
      ([, heading = '']) =>
        /^<a id="(\w+)">/.exec(heading)?.[1] ??
        heading
          .toLowerCase()
          .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
          .replaceAll(' ', '-'),
    ),
  )
}
