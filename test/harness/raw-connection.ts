// An attacker's connection. It sends arbitrary bytes in arbitrary chunks, and can delay or stop reading
// responses.
import { connect, type Socket } from 'node:net';

export type ReadResult =
  | { readonly kind: 'frame'; readonly bytes: Buffer }
  /** The broker closed the connection. */
  | { readonly kind: 'closed' }
  /** No response arrived in time. */
  | { readonly kind: 'timeout' };

export class RawConnection implements Disposable {
  readonly #socket: Socket;
  #chunks: Buffer[] = [];
  #size = 0;
  #closed = false;
  #wake: (() => void) | undefined;
  #readIntervalMs = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (bytes: Buffer) => {
      this.#chunks.push(bytes);
      this.#size += bytes.length;
      if (this.#readIntervalMs > 0) this.#pauseReading();
      this.#wake?.();
    });
    socket.on('error', () => {}); // resets are expected; 'close' follows
    socket.on('close', () => {
      this.#closed = true;
      this.#wake?.();
    });
  }

  /** Resolves once connected. If the connection is refused, resolves to a closed connection. */
  static open(port: number, host = '127.0.0.1'): Promise<RawConnection> {
    return new Promise((resolve) => {
      const socket = connect({ port, host, noDelay: true });
      const connection = new RawConnection(socket);
      socket.once('connect', () => resolve(connection));
      socket.once('close', () => resolve(connection));
    });
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Resolves to true once the kernel has accepted the bytes, or to false on disconnect or timeout. */
  send(bytes: Uint8Array, timeoutMs = 60_000): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#closed) return resolve(false);
      const timer = setTimeout(() => resolve(false), timeoutMs);
      this.#socket.write(bytes, (error) => {
        clearTimeout(timer);
        resolve(error === undefined || error === null);
      });
    });
  }

  /** Reads the next frame, without its length prefix. */
  async read(timeoutMs: number): Promise<ReadResult> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const bytes = this.#takeFrame();
      if (bytes !== undefined) return { kind: 'frame', bytes };
      if (this.#closed) return { kind: 'closed' };
      const remainingMs = deadline - performance.now();
      if (remainingMs <= 0) return { kind: 'timeout' };
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, remainingMs);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  /** Stops reading, so that responses accumulate in the kernel and then in the broker. */
  stopReading(): void {
    this.#socket.pause();
  }

  /** Limits reading to one chunk of at most 64 KB per `intervalMs`. */
  readSlowly(intervalMs: number): void {
    this.#readIntervalMs = intervalMs;
  }

  /** Closes the connection with a TCP reset. */
  reset(): void {
    this.#socket.resetAndDestroy();
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  #pauseReading(): void {
    this.#socket.pause();
    setTimeout(() => this.#socket.resume(), this.#readIntervalMs);
  }

  #takeFrame(): Buffer | undefined {
    if (this.#size < 4) return undefined;
    if ((this.#chunks[0] as Buffer).length < 4) this.#chunks = [Buffer.concat(this.#chunks)];
    const end = 4 + (this.#chunks[0] as Buffer).readUInt32BE(0);
    if (this.#size < end) return undefined;
    const all = this.#chunks.length === 1 ? (this.#chunks[0] as Buffer) : Buffer.concat(this.#chunks);
    const rest = all.subarray(end);
    this.#chunks = rest.length === 0 ? [] : [rest];
    this.#size = rest.length;
    return all.subarray(4, end);
  }
}

/** Prefixes the body with a length. */
export function framed(body: Uint8Array, length: number = body.length): Buffer {
  const head = Buffer.alloc(4);
  head.writeInt32BE(length | 0);
  return Buffer.concat([head, body]);
}
