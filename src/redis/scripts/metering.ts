/**
 * Makes a WebAssembly module interruptible, by metering: every loop counts its iterations, and after some of them the module calls
 * one of its imports. That function stops the module by throwing.
 *
 * The module must have globals, and import none. An instruction that is not known here is an error.
 */

/** Iterations between two calls: some 50 µs. */
const PERIOD = 10_000
/** To copy or fill 2^6 bytes counts as one iteration. */
const BYTES_SHIFT = 6

const HEADER_BYTES = 8
const GLOBAL_SECTION = 6
const CODE_SECTION = 10

const LOOP = 0x03
const IF = 0x04
const END = 0x0b
const BR_TABLE = 0x0e
const CALL = 0x10
const GLOBAL_GET = 0x23
const GLOBAL_SET = 0x24
const I32_CONST = 0x41
const F32_CONST = 0x43
const F64_CONST = 0x44
const I32_LT_S = 0x48
const I32_SUB = 0x6b
const I32_SHR_U = 0x76
/** A second byte follows, such as that of `memory.copy` or `memory.fill`. */
const PREFIX = 0xfc
const MEMORY_COPY = 10
const MEMORY_FILL = 11
const LAST_TRUNC_SAT = 7

const NO_RESULT = 0x40
const MUTABLE_I32 = [0x7f, 1, I32_CONST, 0, END]

/** Ranges of opcodes, and how many integers follow each. */
const IMMEDIATES = [
  [0x00, 0x01, 0], // unreachable, nop
  [0x02, 0x04, 1], // block, loop, if
  [0x05, 0x05, 0], // else
  [0x0b, 0x0b, 0], // end
  [0x0c, 0x0d, 1], // br, br_if
  [0x0f, 0x0f, 0], // return
  [0x10, 0x10, 1], // call
  [0x11, 0x11, 2], // call_indirect
  [0x1a, 0x1b, 0], // drop, select
  [0x20, 0x24, 1], // locals and globals
  [0x28, 0x3e, 2], // loads and stores
  [0x3f, 0x42, 1], // memory.size, memory.grow, integer constants
  [0x45, 0xc4, 0], // arithmetic
] as const
const INTEGERS_AFTER = Array.from(
  { length: 256 },
  (_, opcode) => IMMEDIATES.find(([first, last]) => opcode >= first && opcode <= last)?.[2],
)

/** The instructions that are added. */
interface MeteringInstructions {
  inLoop: Uint8Array
  beforeCopy: Uint8Array
}

/** The interrupt function is an import that takes one i32, and returns nothing. It is called with 0. */
export function injectMetering(wasm: Uint8Array, interruptFunctionIndex: number): Uint8Array {
  const reader = new Reader(wasm)
  const parts = [reader.readBytes(HEADER_BYTES)]
  let instructions: MeteringInstructions | undefined
  while (!reader.isAtEnd) {
    const id = reader.readByte()
    const section = new Reader(reader.readBytes(reader.readLeb128()))
    let content: Uint8Array[]
    if (id === GLOBAL_SECTION) {
      const count = section.readLeb128()
      instructions = buildMeteringInstructions(count, count + 1, interruptFunctionIndex)
      const added = Uint8Array.of(...MUTABLE_I32, ...MUTABLE_I32)
      content = [encodeLeb128(count + 2), section.remainingBytes(), added]
    } else if (id === CODE_SECTION) {
      const count = section.readLeb128()
      const next = (): Uint8Array =>
        instrumentFunction(section.readBytes(section.readLeb128()), instructions!)
      content = [encodeLeb128(count), ...Array.from({ length: count }, next)]
    } else content = [section.remainingBytes()]
    parts.push(Uint8Array.of(id), withLengthPrefix(content))
  }
  return Buffer.concat(parts)
}

/** Uses two new globals: the fuel (iterations until the next interrupt call), and a temporary. */
function buildMeteringInstructions(
  fuelGlobalIndex: number,
  scratchGlobalIndex: number,
  interruptFunctionIndex: number,
): MeteringInstructions {
  const get = (index: number): number[] => [GLOBAL_GET, ...encodeLeb128(index)]
  const set = (index: number): number[] => [GLOBAL_SET, ...encodeLeb128(index)]
  const constant = (value: number): number[] => [I32_CONST, ...encodeLeb128(value)]
  const charge = (amount: number[]): number[] => [
    ...get(fuelGlobalIndex),
    ...amount,
    I32_SUB,
    ...set(fuelGlobalIndex),
  ]
  const isDue = [...get(fuelGlobalIndex), ...constant(0), I32_LT_S]
  const callInterrupt = [
    ...constant(PERIOD),
    ...set(fuelGlobalIndex),
    ...constant(0),
    CALL,
    ...encodeLeb128(interruptFunctionIndex),
  ]
  const copied = [...get(scratchGlobalIndex), ...constant(BYTES_SHIFT), I32_SHR_U]
  return {
    inLoop: Uint8Array.of(...charge(constant(1)), ...isDue, IF, NO_RESULT, ...callInterrupt, END),
    // The length is the topmost operand.
    beforeCopy: Uint8Array.of(
      ...set(scratchGlobalIndex),
      ...charge(copied),
      ...get(scratchGlobalIndex),
    ),
  }
}

function instrumentFunction(
  body: Uint8Array,
  { inLoop, beforeCopy }: MeteringInstructions,
): Uint8Array {
  const reader = new Reader(body)
  const parts: Uint8Array[] = []
  let copied = 0
  const insert = (at: number, instructions: Uint8Array): void => {
    parts.push(body.subarray(copied, at), instructions)
    copied = at
  }
  // Each group of locals has a count and a type.
  reader.skipIntegers(2 * reader.readLeb128())
  while (!reader.isAtEnd) {
    const { at } = reader
    const opcode = reader.readByte()
    const integers = INTEGERS_AFTER[opcode]
    if (integers !== undefined) reader.skipIntegers(integers)
    else if (opcode === BR_TABLE) reader.skipIntegers(reader.readLeb128() + 1)
    else if (opcode === F32_CONST || opcode === F64_CONST)
      reader.readBytes(opcode === F32_CONST ? 4 : 8)
    else {
      const second = opcode === PREFIX ? reader.readLeb128() : Infinity
      if (second === MEMORY_COPY || second === MEMORY_FILL) {
        reader.skipIntegers(second === MEMORY_COPY ? 2 : 1)
        insert(at, beforeCopy)
      } else if (second > LAST_TRUNC_SAT) {
        throw new Error(`the WebAssembly instruction 0x${opcode.toString(16)} cannot be metered`)
      }
    }
    if (opcode === LOOP) insert(reader.at, inLoop)
  }
  return withLengthPrefix([...parts, body.subarray(copied)])
}

function withLengthPrefix(parts: readonly Uint8Array[]): Uint8Array {
  const content = Buffer.concat(parts)
  return Buffer.concat([encodeLeb128(content.length), content])
}

/** A number that is not negative. It reads the same as a signed and as an unsigned integer. */
function encodeLeb128(value: number): Uint8Array {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 0x40; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return Uint8Array.of(...bytes, rest)
}

class Reader {
  at = 0
  readonly #bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.at >= this.#bytes.length
  }

  readByte(): number {
    return this.#bytes[this.at++]!
  }

  /** An unsigned LEB128. */
  readLeb128(): number {
    const byte = this.readByte()
    return byte >= 0x80 ? byte - 0x80 + 0x80 * this.readLeb128() : byte
  }

  skipIntegers(count: number): void {
    for (let left = count; left > 0; left--) this.readLeb128()
  }

  readBytes(length: number): Uint8Array {
    return this.#bytes.subarray(this.at, (this.at += length))
  }

  remainingBytes(): Uint8Array {
    return this.#bytes.subarray(this.at)
  }
}
