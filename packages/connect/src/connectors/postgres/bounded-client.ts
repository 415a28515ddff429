// Limits what a PostgreSQL server can make the driver hold in memory. The driver buffers each message, of up
// to 4 GiB, and each result completely. A connector can name any server, and any database user can emit a
// logical message of 1 GiB.
//
//     socket ──> MessageLimiter ──> the driver's parser          message: type (1), length (4), payload
//
// Invariants:
// - A replication message above the limit is cut to one byte more than the limit, which marks it as cut.
// - Any other excess closes the connection with a ResponseTooLargeError.
// - An exception in the driver's parser closes the connection instead of ending the process.

import { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import type { Client, ClientConfig } from 'pg';

/** The largest payload that reaches the driver completely. No larger record can be published. */
export const MAX_MESSAGE_BYTES = 64 * 1024 * 1024;
const MAX_RESULT_BYTES = 256 * 1024 * 1024;
/** The approximate memory of a row without its values. */
const ROW_BYTES = 64;
const HEADER_BYTES = 5;
const [COPY_DATA, DATA_ROW, READY_FOR_QUERY] = Buffer.from('dDZ');

export interface BoundedClient extends Client {
  readonly limiter: MessageLimiter;
}

/** Extends the driver's class, which is loaded on demand. */
export function withBounds(base: typeof Client): new (config?: ClientConfig) => BoundedClient {
  return class extends base {
    readonly limiter: MessageLimiter;

    constructor(config?: ClientConfig) {
      super(config);
      const parser = new EventEmitter();
      this.limiter = new MessageLimiter((bytes) => parser.emit('data', bytes));
      // The driver calls this method with the socket, or with the TLS stream after the handshake.
      const connection = this.connection as unknown as { attachListeners(source: EventEmitter): void };
      connection.attachListeners(parser);
      connection.attachListeners = (socket) =>
        socket.on('data', (chunk: Buffer) => {
          try {
            this.limiter.push(chunk);
          } catch (error) {
            (socket as Duplex).destroy(error instanceof ResponseTooLargeError ? error : malformed(error));
          }
        });
    }
  };
}

export class ResponseTooLargeError extends Error {}

export class MessageLimiter {
  /** Set this for a statement whose caller limits the values that it keeps. It ends with the statement. */
  discardsValues = false;
  readonly #forward: (bytes: Buffer) => void;
  /** The start of a header that the previous chunk did not complete. */
  #partialHeader: Buffer | undefined;
  /** The rest of the current message: first the bytes to forward, then those to drop. */
  #toForward = 0;
  #toDrop = 0;
  #resultBytes = 0;

  constructor(forward: (bytes: Buffer) => void) {
    this.#forward = forward;
  }

  /**
   * Forwards a chunk without the dropped bytes. It can overwrite a length in the chunk.
   *
   * @throws ResponseTooLargeError, or RangeError for an invalid length
   */
  push(received: Buffer): void {
    const chunk = this.#partialHeader ? Buffer.concat([this.#partialHeader, received]) : received;
    this.#partialHeader = undefined;
    let [start, at] = [0, 0];
    while (at < chunk.length) {
      const available = chunk.length - at;
      if (this.#toForward > 0) {
        const size = Math.min(this.#toForward, available);
        this.#toForward -= size;
        at += size;
      } else if (this.#toDrop > 0) {
        if (at > start) this.#forward(chunk.subarray(start, at));
        const size = Math.min(this.#toDrop, available);
        this.#toDrop -= size;
        start = at += size;
      } else if (available >= HEADER_BYTES) {
        this.#beginMessage(chunk, at);
      } else {
        this.#partialHeader = chunk.subarray(at);
        break;
      }
    }
    if (at > start) this.#forward(chunk.subarray(start, at));
  }

  #beginMessage(chunk: Buffer, at: number): void {
    const type = chunk[at];
    const size = chunk.readUInt32BE(at + 1) - 4;
    if (size < 0) throw new RangeError(`a message has the length ${size + 4}`);
    if (size > MAX_MESSAGE_BYTES) {
      if (type !== COPY_DATA) throw tooLarge(`a row or message of ${size} bytes`, MAX_MESSAGE_BYTES);
      this.#toDrop = size - (MAX_MESSAGE_BYTES + 1);
      chunk.writeUInt32BE(size - this.#toDrop + 4, at + 1);
    }
    this.#toForward = HEADER_BYTES + size - this.#toDrop;
    if (type === READY_FOR_QUERY) [this.#resultBytes, this.discardsValues] = [0, false];
    else if (type !== COPY_DATA)
      this.#resultBytes += ROW_BYTES + (type === DATA_ROW && this.discardsValues ? 0 : size);
    if (this.#resultBytes > MAX_RESULT_BYTES) throw tooLarge('a result', MAX_RESULT_BYTES);
  }
}

function tooLarge(what: string, limit: number): ResponseTooLargeError {
  return new ResponseTooLargeError(`${what} that exceeds the limit of ${limit / 2 ** 20} MiB`);
}

function malformed(cause: unknown): Error {
  return new Error('the server has sent a malformed message', { cause });
}
