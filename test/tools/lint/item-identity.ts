/**
 * Finds code that compares items by object identity. A replica returns a new `Item` for each read,
 * so such a comparison is silently false. `npm run check` runs this file.
 */
import path from 'node:path'
import { SyntaxKind } from 'typescript/ast'
import type { Node, SourceFile } from 'typescript/ast'
import {
  isBinaryExpression,
  isCallExpression,
  isClassDeclaration,
  isIdentifier,
  isNewExpression,
  isPropertyAccessExpression,
} from 'typescript/ast/is'
import { API } from 'typescript/sync'
import type { Checker, Type } from 'typescript/sync'

const ITEM_FILE = 'src/core/items/item.ts'
/** It implements the alternatives. */
const EXEMPT_FILE = 'src/core/items/item-identity.ts'

const EQUALITY = new Set([
  SyntaxKind.EqualsEqualsToken,
  SyntaxKind.EqualsEqualsEqualsToken,
  SyntaxKind.ExclamationEqualsToken,
  SyntaxKind.ExclamationEqualsEqualsToken,
])
const COLLECTIONS = new Set(['Set', 'Map', 'WeakSet', 'WeakMap'])
const SEARCHES = new Set(['includes', 'indexOf', 'lastIndexOf'])
const COMPARISONS = new Set(['is', 'equal', 'notEqual', 'strictEqual', 'notStrictEqual'])

/** Returns one line for each comparison in the project of this `tsconfig.json`. */
export function findIdentityComparisons(configFile: string): string[] {
  const root = path.dirname(configFile)
  const api = new API({ cwd: root })
  try {
    const { program, checker, parsedCommandLine } = api
      .createSnapshot({ openProjects: [configFile] })
      .getConfiguredProject(configFile)!
    const declaration = program
      .getSourceFile(path.join(root, ITEM_FILE))!
      .statements.find((node) => isClassDeclaration(node) && node.name?.text === 'Item')!
    const rules = new Rules(checker, checker.getTypeAtLocation(declaration))
    return parsedCommandLine.fileNames
      .filter((file) => file !== path.join(root, EXEMPT_FILE))
      .flatMap((file) => rules.check(program.getSourceFile(file)!, path.relative(root, file)))
  } finally {
    api.close()
  }
}

class Rules {
  readonly #checker: Checker
  readonly #item: Type
  readonly #verdicts = new Map<Type, boolean>()

  constructor(checker: Checker, item: Type) {
    this.#checker = checker
    this.#item = item
  }

  check(file: SourceFile, name: string): string[] {
    const found: string[] = []
    const visit = (node: Node): void => {
      const advice = this.#adviceFor(node)
      if (advice !== undefined) {
        const { line } = file.getLineAndCharacterOfPosition(node.getStart())
        found.push(`${name}:${line + 1}: items are compared by identity: use ${advice}`)
      }
      node.forEachChild(visit)
    }
    visit(file)
    return found
  }

  #adviceFor(node: Node): string | undefined {
    if (isBinaryExpression(node) && EQUALITY.has(node.operatorToken.kind)) {
      return this.#areItems([node.right, node.left]) ? 'isSameItem' : undefined
    }
    if (isNewExpression(node) && isIdentifier(node.expression)) {
      if (!COLLECTIONS.has(node.expression.text)) return undefined
      const type = this.#checker.getTypeAtLocation(node)
      const [key] = type?.isTypeReference() ? this.#checker.getTypeArguments(type) : []
      return this.#mayBeItem(key) ? 'ItemSet or ItemMap' : undefined
    }
    if (isCallExpression(node) && isPropertyAccessExpression(node.expression)) {
      const method = node.expression.name.text
      if (SEARCHES.has(method) && this.#areItems(node.arguments.slice(0, 1))) return 'includesItem'
      if (COMPARISONS.has(method) && this.#areItems(node.arguments.slice(0, 2))) return 'isSameItem'
    }
    return undefined
  }

  #areItems(nodes: readonly Node[]): boolean {
    return (
      nodes.length > 0 &&
      nodes.every((node) => this.#mayBeItem(this.#checker.getTypeAtLocation(node)))
    )
  }

  /** True for `Item`, for the types of a dot that it implements, and for unions with these. */
  #mayBeItem(type: Type | undefined): boolean {
    if (type === undefined) return false
    let verdict = this.#verdicts.get(type)
    if (verdict === undefined) {
      verdict = type.isUnionType()
        ? type.getTypes().some((member) => this.#mayBeItem(member))
        : this.#checker.isTypeAssignableTo(this.#item, type) &&
          this.#checker.getPropertyOfType(type, 'counter') !== undefined
      this.#verdicts.set(type, verdict)
    }
    return verdict
  }
}

if (process.argv[1] === import.meta.filename) {
  const found = findIdentityComparisons(path.resolve('tsconfig.json'))
  for (const line of found) console.error(line)
  if (found.length > 0) process.exitCode = 1
}
