/**
 * Finds the thresholds of a compiled module, and makes it report on which side of each it runs. A threshold is a numeric
 * constant that is compared, or that bounds a `Math.min`, a `Math.max` or an `evictOldest`.
 */
import { MagicString } from 'magic-string'
import { parseSync, visitorKeys } from 'oxc-parser'
import type { Node } from 'oxc-parser'

/** The global through which instrumented code reaches its `Crossings`. */
export const PROBE = 'thresholdCrossings'

const CONSTANT = /^[A-Z][A-Z0-9_]+$/
const COMPARISONS = new Set(['<', '<=', '>', '>='])

/** For each place that uses a threshold, the sides of it that a run has been on. */
export class Crossings {
  readonly #sites: { names: readonly string[]; sides: number }[] = []

  /** Returns the number by which the code of the place reports. */
  addSite(names: readonly string[]): number {
    return this.#sites.push({ names, sides: 0 }) - 1
  }

  compared(site: number, result: boolean): boolean {
    this.#sites[site]!.sides |= result ? 1 : 2
    return result
  }

  /** The side is whether the argument at `boundAt` is the result. */
  clamped(site: number, boundAt: number, pick: 'min' | 'max', ...values: number[]): number {
    const result = Math[pick](...values)
    this.compared(site, result === values[boundAt])
    return result
  }

  evicted<K>(site: number, key: K): K {
    this.compared(site, key !== undefined)
    return key
  }

  /** By name, whether any place has been on both sides. */
  get byThreshold(): Map<string, boolean> {
    const crossed = new Map<string, boolean>()
    for (const { names, sides } of this.#sites)
      for (const name of names) crossed.set(name, crossed.get(name) === true || sides === 3)
    return crossed
  }
}

/** The numeric constants that a module declares, also as the fields of an object. */
export function constantsOf(code: string): string[] {
  const declarations = parseSync('module.js', code).program.body.flatMap((statement) => {
    const node = statement.type === 'ExportNamedDeclaration' ? statement.declaration : statement
    return node?.type === 'VariableDeclaration' ? node.declarations : []
  })
  return declarations.flatMap(({ id, init }) =>
    id.type === 'Identifier' && CONSTANT.test(id.name) && init && isNumeric(init) ? [id.name] : [],
  )
}

/** @param nameOf the full name of a constant as this module knows it; undefined if it is not numeric */
export function instrument(
  code: string,
  nameOf: (constant: string) => string | undefined,
  crossings: Crossings,
): string {
  const edited = new MagicString(code)
  const namesIn = (node: Node): string[] =>
    node.type === 'Identifier' && CONSTANT.test(node.name)
      ? [nameOf(node.name) ?? []].flat()
      : operandsOf(node).flatMap(namesIn)
  const wrap = (node: Node, method: string, names: string[]): void => {
    if (names.length === 0) return
    edited.appendRight(node.start, `${PROBE}.${method}(${crossings.addSite(names)}, `)
    edited.prependLeft(node.end, ')')
  }
  const visit = (node: Node): void => {
    if (node.type === 'BinaryExpression' && COMPARISONS.has(node.operator))
      wrap(node, 'compared', namesIn(node))
    else if (node.type === 'CallExpression') {
      const callee = code.slice(node.callee.start, node.callee.end)
      const boundAt = node.arguments.findIndex((one) => namesIn(one).length > 0)
      const names = boundAt < 0 ? [] : namesIn(node.arguments[boundAt]!)
      if (callee === 'evictOldest') wrap(node, 'evicted', names)
      else if (/^Math\.(min|max)$/.test(callee) && names.length > 0) {
        const call = `${PROBE}.clamped(${crossings.addSite(names)}, ${boundAt}, '${callee.slice(5)}', `
        edited.update(node.callee.start, node.arguments[0]!.start, call)
      }
    }
    childrenOf(node).forEach(visit)
  }
  visit(parseSync('module.js', code).program)
  return edited.toString()
}

function isNumeric(node: Node): boolean {
  if (node.type === 'Literal') return typeof node.value === 'number'
  if (node.type === 'Identifier') return CONSTANT.test(node.name)
  const parts =
    node.type === 'ObjectExpression'
      ? node.properties.map((one) => (one.type === 'Property' ? one.value : one))
      : operandsOf(node)
  return parts.length > 0 && parts.every(isNumeric)
}

/** The parts of an arithmetic expression, or the object of a field. */
function operandsOf(node: Node): Node[] {
  if (node.type === 'BinaryExpression') return [node.left, node.right]
  if (node.type === 'ParenthesizedExpression') return [node.expression]
  return node.type === 'MemberExpression' ? [node.object] : []
}

function childrenOf(node: Node): Node[] {
  const fields = node as unknown as Record<string, Node | (Node | null)[] | null | undefined>
  return (visitorKeys[node.type] ?? []).flatMap((key) =>
    [fields[key]].flat().flatMap((one) => one ?? []),
  )
}
