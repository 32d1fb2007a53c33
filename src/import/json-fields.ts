/** Fields in the JSON of other programs. Error messages name the field, but never show its value. */
import { bytesOfBase64, bytesOfText, refuseUnknownFields } from '../control/format/json.ts'
import type { JsonObject } from '../control/format/json.ts'

export function requireKnownFields(object: JsonObject, known: readonly string[]): void {
  refuseUnknownFields(object, new Set(known))
}

export function textField(object: JsonObject, name: string): Uint8Array {
  return bytesOfText(object[name], name)
}

export function base64Field(object: JsonObject, name: string): Uint8Array {
  return bytesOfBase64(object[name], name)
}
