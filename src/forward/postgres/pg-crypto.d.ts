declare module 'pg/lib/crypto/utils.js' {
  const utils: {
    deriveKey: (password: string, salt: Uint8Array, iterations: number) => Promise<ArrayBuffer>
  }
  export default utils
}
