// A raw connection that sends arbitrary bytes and splits the received bytes into frames, and a liveness probe
// built on it.
import { connect, type Socket } from 'node:net';
import { Reader } from '@moldau/protocol';
import { apiVersionsResponse } from '@moldau/protocol/messages/api-versions';

/** A broker that does not respond within this time is considered hung. */
export const HANG_MS = 10_000;

/** Larger than any response to the attacks' requests. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;

export class RawConnection implements Disposable {
  readonly #socket: Socket;
  readonly #frames: Buffer[] = [];
  #unread: Buffer = Buffer.alloc(0);
  #ended = false;
  #wake: (() => void) | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (bytes) => this.#onData(bytes as Buffer));
    socket.on('error', () => {}); // resets are expected; 'close' follows
    socket.on('close', () => {
      this.#ended = true;
      this.#wake?.();
    });
  }

  /** Resolves to undefined if the broker refuses the connection, which is valid at a connection limit. */
  static open(host: string, port: number): Promise<RawConnection | undefined> {
    return new Promise((resolve) => {
      const socket = connect({ host, port, noDelay: true });
      const connection = new RawConnection(socket);
      socket.once('connect', () => resolve(connection));
      socket.once('close', () => resolve(undefined));
    });
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** Resolves when the bytes are handed to the kernel or the connection closes. Never rejects. */
  send(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve) => {
      if (this.#ended || this.#socket.destroyed) return resolve();
      this.#socket.write(bytes, () => resolve());
    });
  }

  /**
   * Returns the next frame without its length prefix, or undefined if the connection closes or `timeoutMs`
   * elapses.
   */
  async frame(timeoutMs = HANG_MS): Promise<Buffer | undefined> {
    const deadline = performance.now() + timeoutMs;
    while (this.#frames.length === 0 && !this.#ended && performance.now() < deadline) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, Math.max(1, deadline - performance.now()));
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    return this.#frames.shift();
  }

  /** Stops reading, so that responses accumulate in the kernel's buffers and then in the broker. */
  stopReading(): void {
    this.#socket.pause();
  }

  /** Closes the connection with a TCP reset. */
  reset(): void {
    this.#socket.resetAndDestroy();
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  #onData(bytes: Buffer): void {
    this.#unread = this.#unread.length === 0 ? bytes : Buffer.concat([this.#unread, bytes]);
    while (this.#unread.length >= 4) {
      const length = this.#unread.readUInt32BE(0);
      if (length > MAX_RESPONSE_BYTES) {
        this.#socket.destroy();
        return;
      }
      if (this.#unread.length < 4 + length) break;
      this.#frames.push(this.#unread.subarray(4, 4 + length));
      this.#unread = this.#unread.subarray(4 + length);
    }
    this.#wake?.();
  }
}

/** Prefixes the body with a length. */
export function framed(body: Uint8Array, length: number = body.length): Buffer {
  const head = Buffer.alloc(4);
  head.writeInt32BE(length | 0);
  return Buffer.concat([head, body]);
}

/** ApiVersions v0 with correlation ID 9 and a null client ID. */
const API_VERSIONS_REQUEST = Buffer.from([0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 9, 0xff, 0xff]);

export interface ProbeResult {
  readonly ms: number;
  readonly apis: { readonly apiKey: number; readonly minVersion: number; readonly maxVersion: number }[];
}

/**
 * Checks that the broker is responsive by sending ApiVersions on a new connection.
 *
 * Rejects if the connection fails, or if no valid response arrives within `timeoutMs`.
 */
export async function probe(host: string, port: number, timeoutMs: number): Promise<ProbeResult> {
  const started = performance.now();
  using connection = await RawConnection.open(host, port);
  if (connection === undefined) throw new Error('the connection was refused');
  await connection.send(API_VERSIONS_REQUEST);
  const frame = await connection.frame(timeoutMs);
  if (frame === undefined)
    throw new Error(connection.ended ? 'the connection was closed' : `no response within ${timeoutMs} ms`);
  const reader = new Reader(frame);
  if (reader.int32('correlationId') !== 9) throw new Error('wrong correlation ID');
  const { apiKeys } = apiVersionsResponse.decode(reader, 0);
  return { ms: performance.now() - started, apis: apiKeys };
}
