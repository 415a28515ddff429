// A minimal HTTP client that reads ranged GET responses directly into the caller's buffer. node:http
// allocates a buffer for each chunk. Garbage-collecting those buffers was the largest cost of reading old
// records from object storage.
//   idle --GET--> headers (network buffer) --> body (caller's buffer) --> idle
//                  \--no response, or not a 206 of known length--> close and return undefined
//
// If `get` returns undefined, the caller repeats the request with node:http, which supports all of HTTP.
// Invariants: the buffer of the caller is never written to after the request has completed or been aborted.
import type { Address, Connection, ConnectionHandler, Dialer } from '../network.ts';

/**
 * Exceeds the number of reads that a broker sends at a time, so that they never use the pool of the uploads.
 */
const MAX_CONNECTIONS = 128;
const MAX_HEAD_BYTES = 8 * 1024;

const PARTIAL_CONTENT = /^HTTP\/1\.1 206 /;
const CONTENT_LENGTH = /\r\ncontent-length: *(\d+) *\r\n/i;
const CONNECTION_CLOSE = /\r\nconnection: *close\b/i;

export class DirectReads {
  readonly #dialer: Dialer;
  readonly #address: Address;
  #connections: ReadingConnection[] = [];
  #connecting = 0;

  constructor(dialer: Dialer, address: Address) {
    this.#dialer = dialer;
    this.#address = address;
  }

  /**
   * Sends a ranged GET request.
   *
   * @param head the request line and headers, without the final empty line
   * @param into the destination, large enough for the requested range
   * @returns the body as a view of `into`, or undefined if the caller must fall back to node:http
   */
  async get(head: string, into: Uint8Array, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const idle = this.#connections.find(({ isIdle }) => isIdle);
    if (idle !== undefined) return idle.get(head, into, signal);
    const created = await this.#connect(signal);
    if (created === undefined) return undefined;
    this.#connections = [...this.#connections.filter(({ isClosed }) => !isClosed), created];
    return created.get(head, into, signal);
  }

  close(): void {
    for (const connection of this.#connections) connection.end();
  }

  async #connect(signal: AbortSignal): Promise<ReadingConnection | undefined> {
    const openCount = this.#connections.filter(({ isClosed }) => !isClosed).length;
    if (openCount + this.#connecting >= MAX_CONNECTIONS) return undefined;
    this.#connecting += 1;
    let created: ReadingConnection | undefined;
    try {
      await this.#dialer.connect(
        this.#address,
        (connection) => (created = new ReadingConnection(connection)),
        signal,
      );
      return created;
    } catch {
      return undefined;
    } finally {
      this.#connecting -= 1;
    }
  }
}

class ReadingConnection implements ConnectionHandler {
  readonly #connection: Connection;
  #response: ResponseParser | undefined;
  #resolveRequest: (bytes: Uint8Array | undefined) => void = () => {};
  isClosed = false;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  get isIdle(): boolean {
    return !this.isClosed && this.#response === undefined;
  }

  get(head: string, into: Uint8Array, signal: AbortSignal): Promise<Uint8Array | undefined> {
    if (this.isClosed || signal.aborted) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const onAbort = (): void => this.end();
      signal.addEventListener('abort', onAbort, { once: true });
      this.#response = new ResponseParser(into);
      this.#resolveRequest = (bytes) => {
        signal.removeEventListener('abort', onAbort);
        this.#response = undefined;
        resolve(bytes);
      };
      this.#connection.write([Buffer.from(`${head}\r\n\r\n`, 'latin1')]);
    });
  }

  /** Closes the connection. A pending request resolves to undefined. */
  end(): void {
    this.isClosed = true;
    this.#connection.destroy();
    this.#resolveRequest(undefined);
  }

  readBuffer(): Uint8Array | undefined {
    return this.#response?.readBuffer;
  }

  data(bytes: Uint8Array): void {
    const response = this.#response;
    const state = response?.parse(bytes);
    if (state === 'more') return;
    if (state === 'complete') this.#resolveRequest(response?.body);
    if (state !== 'complete' || response?.closesConnection === true) this.end();
  }

  drain(): void {}

  closed(): void {
    this.end();
  }
}

class ResponseParser {
  readonly #into: Uint8Array;
  #head = '';
  /** The length of the body. Undefined until the headers are complete. */
  #bodyLength: number | undefined;
  /** The number of body bytes received so far. */
  #received = 0;

  constructor(into: Uint8Array) {
    this.#into = into;
  }

  /** The part of the destination that the body has not filled yet. */
  get readBuffer(): Uint8Array | undefined {
    return this.#bodyLength === undefined ? undefined : this.#into.subarray(this.#received, this.#bodyLength);
  }

  get body(): Uint8Array {
    return this.#into.subarray(0, this.#bodyLength);
  }

  /** Whether the server closes the connection after this response. */
  get closesConnection(): boolean {
    return CONNECTION_CLOSE.test(this.#head);
  }

  parse(bytes: Uint8Array): 'more' | 'complete' | 'unsupported' {
    let body = bytes;
    if (this.#bodyLength === undefined) {
      const previousHeadLength = this.#head.length;
      const text = Buffer.from(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, MAX_HEAD_BYTES));
      this.#head += text.toString('latin1');
      const end = this.#head.indexOf('\r\n\r\n');
      if (end === -1) return this.#head.length < MAX_HEAD_BYTES ? 'more' : 'unsupported';
      this.#head = this.#head.slice(0, end + 2);
      if (!PARTIAL_CONTENT.test(this.#head)) return 'unsupported';
      this.#bodyLength = Number(CONTENT_LENGTH.exec(this.#head)?.[1] ?? Infinity);
      body = bytes.subarray(end + 4 - previousHeadLength);
    }
    if (this.#bodyLength > this.#into.length || this.#received + body.length > this.#bodyLength)
      return 'unsupported';
    // Bytes that were read directly into the destination need no copy.
    if (body.buffer !== this.#into.buffer) this.#into.set(body, this.#received);
    this.#received += body.length;
    return this.#received < this.#bodyLength ? 'more' : 'complete';
  }
}
