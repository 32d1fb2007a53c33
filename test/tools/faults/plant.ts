/**
 * Plants the faults of a tired developer in one source file, each behind a switch.
 *
 * Two sorts are left out, because they would flatter the tests: a forgotten check of a type, which the compiler reports, and
 * a guard that refuses everything, which any use shows.
 */
import { createHash } from 'node:crypto'
import { MagicString } from 'magic-string'
import { parseSync, visitorKeys } from 'oxc-parser'
import type { BinaryExpression, Expression, IfStatement, Node, Span } from 'oxc-parser'

export interface Fault {
  /** Stays the same when other lines of the file change. */
  id: string
  file: string
  line: number
  what: string
}

const WRONG_OPERATOR: Partial<Record<string, string>> = {
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '+': '-',
  '-': '+',
  '*': '/',
  '/': '*',
}
const CODE_SHOWN = 90

type Direction = 'never' | 'always'

/** @param switchModule how the file imports `switch.ts` */
export function plant(
  file: string,
  source: string,
  switchModule: string,
): { code: string; faults: Fault[] } {
  const planter = new Planter(file, source)
  planter.visit(parseSync(file, source).program, [])
  const code = `import * as $fault from '${switchModule}';${planter.code.toString()}`
  return { code, faults: planter.faults }
}

class Planter {
  readonly code: MagicString
  readonly faults: Fault[] = []
  readonly #file: string
  readonly #repeats = new Map<string, number>()

  constructor(file: string, source: string) {
    this.#file = file
    this.code = new MagicString(source)
  }

  /** Inner nodes come first, so that an outer switch encloses theirs. */
  visit(node: Node, outer: readonly Node[]): void {
    if (node.type === 'TSLiteralType') return
    const fields = node as unknown as Record<string, Node | (Node | null)[] | null>
    for (const child of visitorKeys[node.type]!.flatMap((key) => fields[key])) {
      if (child) this.visit(child, [node, ...outer])
    }
    // Outside of functions there are only constants and tables.
    if (outer.some(isFunction)) this.#plantIn(node, outer)
  }

  #plantIn(node: Node, outer: readonly Node[]): void {
    if (node.type === 'IfStatement') this.#condition(node.test, directionsOf(node))
    else if (node.type === 'ConditionalExpression') this.#condition(node.test, ['never', 'always'])
    else if (node.type === 'BinaryExpression') this.#operator(node)
    else if (node.type === 'ExpressionStatement') this.#statement(node.expression, outer)
    else if (node.type === 'LogicalExpression' && node.operator === '??') {
      this.#through('absent', node.left, 'ignored')
    } else if (node.type === 'LogicalExpression') {
      for (const side of [node.left, node.right].filter(({ type }) => type !== node.type)) {
        this.#condition(side, [node.operator === '&&' ? 'always' : 'never'])
      }
    } else if (node.type === 'SpreadElement' && outer[0]?.type === 'ObjectExpression') {
      // In parentheses there is a condition, which has its own faults.
      if (node.argument.type === 'ParenthesizedExpression') return
      this.#through('absent', node.argument, 'not passed on')
    } else if (node.type === 'Literal' && typeof node.value === 'boolean') {
      if (outer[0]?.type !== 'Property') return
      this.#through(node.value ? 'never' : 'always', node, 'the opposite', outer[0])
    }
  }

  #condition(test: Expression, directions: readonly Direction[]): void {
    for (const direction of directions) {
      if (!forgetsType(test, direction)) this.#through(direction, test, `${direction} true`)
    }
  }

  #operator(node: Extract<Node, { type: 'BinaryExpression' }>): void {
    const wrong = WRONG_OPERATOR[node.operator]
    if (wrong === undefined || isText(node)) return
    const id = this.#add(`${wrong} for ${node.operator}`, node)
    this.code.update(node.left.end, node.right.start, ',')
    this.#enclose(node, `$fault.swap('${id}','${node.operator}','${wrong}',`)
  }

  #statement(done: Expression, outer: readonly Node[]): void {
    if (done.type === 'CallExpression' && done.callee.type === 'Super') return
    const method = outer[outer.findIndex(isFunction) + 1]
    const constructs = method?.type === 'MethodDefinition' && method.kind === 'constructor'
    if (constructs && done.type === 'AssignmentExpression') return
    if (done.type === 'AwaitExpression') this.#through('absent', done.argument, 'not awaited')
    this.#enclose(done, `$fault.on('${this.#add('left out', done)}')||(`)
  }

  #through(call: Direction | 'absent', value: Span, kind: string, shown = value): void {
    this.#enclose(value, `$fault.${call}('${this.#add(kind, shown)}',`)
  }

  #enclose({ start, end }: Span, opening: string): void {
    this.code.prependRight(start, opening).appendLeft(end, ')')
  }

  #add(kind: string, { start, end }: Span): string {
    const { original } = this.code
    const file = this.#file
    const what = `${kind}: ${original.slice(start, end).replaceAll(/\s+/g, ' ').slice(0, CODE_SHOWN)}`
    const repeat = this.#repeats.get(what) ?? 0
    this.#repeats.set(what, repeat + 1)
    const id = createHash('sha256').update(`${file} ${what} ${repeat}`).digest('hex').slice(0, 10)
    this.faults.push({ id, file, line: original.slice(0, start).split('\n').length, what })
    return id
  }
}

function isFunction({ type }: Node): boolean {
  return /Function(Expression|Declaration)$/.test(type)
}

/** Without `else` the fault is that the `if` is missing: a guard never leaves, and anything else is always done. */
function directionsOf({ consequent, alternate }: IfStatement): Direction[] {
  if (alternate !== null) return ['never', 'always']
  const last = consequent.type === 'BlockStatement' ? consequent.body.at(-1) : consequent
  return /^(Return|Throw|Break|Continue)/.test(last?.type ?? '') ? ['never'] : ['always']
}

/** Whether the code behind the test would use a value that is absent, or of another type. */
function forgetsType(test: Expression, direction: Direction): boolean {
  if (test.type === 'ParenthesizedExpression') return forgetsType(test.expression, direction)
  if (test.type === 'UnaryExpression' && test.operator === '!') {
    return forgetsType(test.argument, direction === 'never' ? 'always' : 'never')
  }
  if (test.type === 'LogicalExpression') {
    return forgetsType(test.left, direction) || forgetsType(test.right, direction)
  }
  if (test.type !== 'BinaryExpression') return false
  const { left, operator, right } = test
  if (operator === 'instanceof' || operator === 'in') return direction === 'always'
  const saysEqual = (operator === '===') === (direction === 'always')
  if (left.type === 'UnaryExpression' && left.operator === 'typeof') return saysEqual
  return isNothing(right) && !saysEqual
}

function isNothing(node: BinaryExpression['right']): boolean {
  if (node.type === 'Identifier') return node.name === 'undefined'
  return node.type === 'Literal' && node.value === null
}

function isText(node: Node): boolean {
  if (node.type === 'BinaryExpression') return isText(node.left) || isText(node.right)
  if (node.type === 'Literal') return typeof node.value === 'string'
  return node.type === 'TemplateLiteral'
}
