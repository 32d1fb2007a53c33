/** An open WebSocket as the byte stream that libp2p upgrades. It has the backpressure of its socket, in both directions. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { AbortOptions } from '@libp2p/interface'
import { AbstractMultiaddrConnection } from '@libp2p/utils'
import type { AbstractMultiaddrConnectionInit, SendResult } from '@libp2p/utils'
import type { Uint8ArrayList } from 'uint8arraylist'
import type { WebSocket } from 'ws'

/** Room for a frame of Noise, which has up to 64 KiB. A longer message ends the connection before it is read. */
const MESSAGE_BYTES_MAX = 128 * 1024
const NORMAL_CLOSURE = 1000

/** For both ends. Encrypted bytes cannot be compressed. */
export const WEBSOCKET_OPTIONS = {
  maxPayload: MESSAGE_BYTES_MAX,
  perMessageDeflate: false,
  autoPong: false,
}

export class WebSocketConnection extends AbstractMultiaddrConnection {
  readonly #webSocket: WebSocket
  /** Named as in the connections of @libp2p/tcp (`libp2p/patches/sockets.ts`). */
  readonly socket: Socket

  constructor(webSocket: WebSocket, socket: Socket, init: AbstractMultiaddrConnectionInit) {
    super({ ...init, maxMessageSize: MESSAGE_BYTES_MAX })
    this.#webSocket = webSocket
    this.socket = socket
    webSocket.on('message', (data: Buffer) => this.onData(data))
    webSocket.on('error', (error) => this.abort(error))
    webSocket.on('close', () => this.onTransportClosed())
    webSocket.on('ping', (data) => {
      // Pongs for a client that does not read would pile up.
      if (!socket.writableNeedDrain) webSocket.pong(data)
    })
    socket.on('drain', () => this.safeDispatchEvent('drain'))
  }

  sendData(data: Uint8ArrayList): SendResult {
    this.#webSocket.send(data.subarray())
    return { sentBytes: data.byteLength, canSendMore: !this.socket.writableNeedDrain }
  }

  /** Like TCP, this does not wait for the peer to close, too. */
  async sendClose(options?: AbortOptions): Promise<void> {
    if (this.socket.destroyed) return
    this.#webSocket.close(NORMAL_CLOSURE)
    this.socket.destroySoon()
    await once(this.socket, 'close', { signal: options?.signal })
  }

  /**
   * A FIN would wait behind the data of a stalled link, and the peer would keep that link. A listener sends one anyway,
   * because a reverse proxy logs a reset as an error. A socket that has sent its FIN cannot be reset.
   */
  sendReset(): void {
    if (this.direction === 'outbound' && this.socket.writable) this.socket.resetAndDestroy()
    this.#webSocket.terminate()
  }

  sendPause(): void {
    this.#webSocket.pause()
  }

  sendResume(): void {
    this.#webSocket.resume()
  }
}
