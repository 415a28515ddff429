// Limits what a PostgreSQL server can make the driver hold in memory. The driver buffers each message, of up
// to 4 GiB, and each result completely. A connector can name any server, and any database user can emit a
// logical message of 1 GiB.
//
//     socket ──> MessageLimiter ──> the driver's parser          message: type (1), length (4), payload
//
// A replication message above the limit is cut to one byte more than the limit, which marks it as cut. Any
// other excess closes the connection with a ResponseTooLargeError.
//
// Invariant: a malformed message, or an exception in the driver's parser, closes the connection instead of
// ending the process.

import { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import { enforceChannelBinding, withholdApplicationName } from '@moldau/postgres';
import type { Client, ClientConfig } from 'pg';

/** The largest payload that reaches the driver completely. No larger record can be published. */
export const MAX_MESSAGE_BYTES = 64 * 1024 * 1024;
const MAX_RESULT_BYTES = 256 * 1024 * 1024;
/** The approximate memory of a row and of a value, apart from the text. */
const ROW_BYTES = 64;
const VALUE_BYTES = 24;
const HEADER_BYTES = 5;
/** PostgreSQL's own limit. */
const MAX_COLUMNS = 1664;
const MAX_FIELDS = 128;
/** SCRAM needs four. */
const MAX_AUTHENTICATION_MESSAGES = 4;
const [AUTHENTICATION, COPY_DATA, DATA_ROW, ERROR, NOTICE, READY_FOR_QUERY, ROW_DESCRIPTION] =
  Buffer.from('RdDENZT');

export interface BoundedClient extends Client {
  readonly limiter: MessageLimiter;
  /** The client's user must set it, unless this is a replication connection, which no pooler shares. */
  readonly applicationName: string;
}

/** Extends the driver's class, which is loaded on demand. */
export function withBounds(base: typeof Client): new (config?: ClientConfig) => BoundedClient {
  return class extends base {
    readonly limiter: MessageLimiter;
    readonly applicationName: string;

    constructor(config?: ClientConfig & { readonly replication?: string }) {
      super(config);
      enforceChannelBinding(this, config);
      this.applicationName =
        config?.replication === 'database' ? (config.application_name ?? '') : withholdApplicationName(this);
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
  /** A message that spans chunks. */
  #message: Buffer | undefined;
  #filled = 0;
  /** The bytes of a cut message that are still to come. */
  #toDrop = 0;
  #resultBytes = 0;
  #columns = 0;
  #authenticationMessages = 0;

  /** @param forward receives one complete, valid message at a time */
  constructor(forward: (bytes: Buffer) => void) {
    this.#forward = forward;
  }

  /** Without a password, the only authentication message is AuthenticationOk. */
  get wasAskedForPassword(): boolean {
    return this.#authenticationMessages > 1;
  }

  /** @throws ResponseTooLargeError, or RangeError for a malformed message */
  push(received: Buffer): void {
    const chunk = this.#partialHeader ? Buffer.concat([this.#partialHeader, received]) : received;
    this.#partialHeader = undefined;
    for (let at = 0; at < chunk.length;) {
      if (this.#message !== undefined) at += this.#fill(this.#message, chunk, at);
      else if (this.#toDrop > 0) {
        const size = Math.min(this.#toDrop, chunk.length - at);
        this.#toDrop -= size;
        at += size;
      } else if (chunk.length - at >= HEADER_BYTES) at += this.#begin(chunk, at);
      else return void (this.#partialHeader = chunk.subarray(at));
    }
  }

  /** Returns the number of bytes that it has consumed. */
  #begin(chunk: Buffer, at: number): number {
    const size = chunk.readUInt32BE(at + 1) - 4;
    if (size < 0) throw new RangeError(`a message has the length ${size + 4}`);
    if (size > MAX_MESSAGE_BYTES && chunk[at] !== COPY_DATA)
      throw tooLarge(`a row or message of ${size} bytes`, MAX_MESSAGE_BYTES);
    const kept = Math.min(size, MAX_MESSAGE_BYTES + 1);
    if (at + HEADER_BYTES + size <= chunk.length) {
      this.#accept(chunk.subarray(at, at + HEADER_BYTES + size));
      return HEADER_BYTES + size;
    }
    this.#toDrop = size - kept;
    this.#message = Buffer.allocUnsafe(HEADER_BYTES + kept);
    this.#message[0] = chunk[at]!;
    this.#filled = this.#message.writeUInt32BE(kept + 4, 1);
    return HEADER_BYTES;
  }

  #fill(message: Buffer, chunk: Buffer, at: number): number {
    const count = chunk.copy(message, this.#filled, at);
    this.#filled += count;
    if (this.#filled < message.length) return count;
    this.#message = undefined;
    this.#accept(message);
    return count;
  }

  #accept(message: Buffer): void {
    const type = message[0];
    if (type === DATA_ROW) checkRow(message, this.#columns);
    else if (type === ERROR || type === NOTICE) checkFields(message);
    else if (type === ROW_DESCRIPTION) this.#columns = message.readUInt16BE(HEADER_BYTES);
    // The driver computes a password hash for each such message.
    else if (type === AUTHENTICATION && ++this.#authenticationMessages > MAX_AUTHENTICATION_MESSAGES)
      throw new RangeError('the authentication has too many steps');
    if (this.#columns > MAX_COLUMNS) throw new RangeError(`a result has ${this.#columns} columns`);
    if (type === READY_FOR_QUERY) [this.#resultBytes, this.discardsValues] = [0, false];
    else if (type === DATA_ROW && this.discardsValues) this.#resultBytes += ROW_BYTES;
    else if (type !== COPY_DATA)
      this.#resultBytes += ROW_BYTES + this.#columns * VALUE_BYTES + message.length;
    if (this.#resultBytes > MAX_RESULT_BYTES) throw tooLarge('a result', MAX_RESULT_BYTES);
    this.#forward(message);
  }
}

/** The driver would follow a negative length backwards, and decode the same value again and again. */
function checkRow(message: Buffer, columns: number): void {
  let at = HEADER_BYTES + 2;
  for (let column = 0; column < columns; column++) {
    const size = message.readInt32BE(at);
    if (size < -1) throw new RangeError(`a value has the length ${size}`);
    at += 4 + Math.max(0, size);
  }
  if (at !== message.length || message.readUInt16BE(HEADER_BYTES) !== columns)
    throw new RangeError(`a row does not have its ${columns} columns`);
}

/** The driver would search for the end of an error's fields forever. */
function checkFields(message: Buffer): void {
  for (let at = HEADER_BYTES, fields = 0; message[at] !== 0; at = message.indexOf(0, at) + 1)
    if (!message.includes(0, at) || message[at]! > 0x7f || ++fields > MAX_FIELDS)
      throw new RangeError('an error or notice has invalid fields');
}

function tooLarge(what: string, limit: number): ResponseTooLargeError {
  return new ResponseTooLargeError(`${what} that exceeds the limit of ${limit / 2 ** 20} MiB`);
}

function malformed(cause: unknown): Error {
  return new Error('the server has sent a malformed message', { cause });
}
