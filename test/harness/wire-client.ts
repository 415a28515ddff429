// A minimal Kafka client: one connection, Moldau's codecs, and responses matched by correlation ID. Unlike a
// client library it never retries, so the test controls every request.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Reader, responseHeaderVersion, type Codec } from '@moldau/protocol';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';

interface PendingRequest {
  readonly resolve: (reader: Reader) => void;
  readonly reject: (error: Error) => void;
}

export class WireClient implements Disposable {
  readonly #socket: Socket;
  readonly #pending = new Map<number, PendingRequest>();
  #received: Buffer = Buffer.alloc(0);
  #nextCorrelationId = 1;
  #failure: Error | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (bytes: Buffer) => this.#onData(bytes));
    socket.on('error', (error) => this.#fail(error));
    socket.on('close', () => this.#fail(new Error('the connection was closed')));
  }

  /** @param options another host than 127.0.0.1, or the source address to bind */
  static async open(
    port: number,
    options: { host?: string; localAddress?: string } = {},
  ): Promise<WireClient> {
    const socket = connect({ port, host: '127.0.0.1', ...options });
    await once(socket, 'connect');
    return new WireClient(socket);
  }

  /** Sends a request and resolves to its response. Rejects if the connection closes first. */
  async request<Request, Response>(
    request: Codec<Request>,
    response: Codec<Response>,
    message: Request,
    version = request.highestVersion,
  ): Promise<Response> {
    if (this.#failure !== undefined) throw this.#failure;
    const correlationId = this.#nextCorrelationId++;
    const frame = encodeRequestFrame(request, message, version, correlationId, 'crash-test');
    const pendingResponse = new Promise<Reader>((resolve, reject) =>
      this.#pending.set(correlationId, { resolve, reject }),
    );
    this.#socket.write(frame);
    const reader = await pendingResponse;
    if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
    return response.decode(reader, version);
  }

  close(): void {
    this.#socket.destroy();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #onData(bytes: Buffer): void {
    this.#received = this.#received.length === 0 ? bytes : Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= 4) {
      const end = 4 + this.#received.readInt32BE(0);
      if (this.#received.length < end) return;
      const correlationId = this.#received.readInt32BE(4);
      const pending = this.#pending.get(correlationId);
      if (pending === undefined) return this.#fail(new Error(`unexpected correlation ID ${correlationId}`));
      this.#pending.delete(correlationId);
      pending.resolve(new Reader(this.#received, 8, end));
      this.#received = this.#received.subarray(end);
    }
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const pending of this.#pending.values()) pending.reject(error);
    this.#pending.clear();
  }
}
