// A raw protocol client for simulations. It does not retry, hide errors or cache metadata, so a test sees
// exactly what the broker does.
//
// It asserts that responses arrive in request order and that each is decoded completely.
import assert from 'node:assert/strict';
import { Reader, responseHeaderVersion, type Codec } from '@moldau/protocol';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import type { Address, Connection, ConnectionHandler, Network } from '@moldau/runtime';

interface PendingRequest {
  readonly correlationId: number;
  readonly resolve: (pendingResponse: Buffer) => void;
  readonly reject: (error: Error) => void;
}

export class SimulatedClient implements ConnectionHandler {
  readonly #pending: PendingRequest[] = [];
  /** Resolves when either side closes the connection. */
  readonly whenClosed: Promise<void>;
  #connection!: Connection;
  #received: Buffer = Buffer.alloc(0);
  /** The bytes after `#received`. They are joined only when no byte of the current response is missing. */
  readonly #chunks: Buffer[] = [];
  #missingBytes = 0;
  #nextCorrelationId = 1;
  #isClosed = false;
  #resolveClosed!: () => void;

  private constructor() {
    this.whenClosed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  /**
   * Connects from the host of `network`.
   *
   * @throws DisconnectedError if the broker is unreachable
   */
  static async connect(network: Network, address: Address): Promise<SimulatedClient> {
    const client = new SimulatedClient();
    try {
      client.#connection = await network.connect(address, (connection) => {
        client.#connection = connection;
        return client;
      });
    } catch (error) {
      throw new DisconnectedError((error as Error).message, { cause: error });
    }
    return client;
  }

  /** True once either side has closed the connection. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Sends a request immediately and resolves to its response. Requests may be pipelined.
   *
   * @throws DisconnectedError if the connection closes first
   */
  async request<Request, Response>(
    request: Codec<Request>,
    response: Codec<Response>,
    message: Request,
    version: number = request.highestVersion,
  ): Promise<Response> {
    const correlationId = this.#nextCorrelationId++;
    const pendingResponse = this.#expect(correlationId);
    this.sendBytes(encodeRequest(request, message, version, correlationId));
    const bytes = await pendingResponse;
    const reader = new Reader(bytes);
    if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
    const decoded = response.decode(reader, version);
    reader.expectEnd();
    return decoded;
  }

  /** Sends a request that has no response (Produce with acks=0). */
  send<Request>(request: Codec<Request>, message: Request, version: number = request.highestVersion): void {
    this.sendBytes(encodeRequest(request, message, version, this.#nextCorrelationId++));
  }

  /** Sends raw bytes. */
  sendBytes(bytes: Uint8Array): void {
    if (!this.#isClosed) this.#connection.write([bytes]);
  }

  /** Sends a raw frame. Resolves to the part of the response after the correlation ID. */
  requestBytes(frame: Uint8Array, correlationId: number): Promise<Buffer> {
    const pendingResponse = this.#expect(correlationId);
    const length = Buffer.alloc(4);
    length.writeInt32BE(frame.length);
    this.sendBytes(Buffer.concat([length, frame]));
    return pendingResponse;
  }

  /** Stops reading responses until `resume` is called. */
  pause(): void {
    this.#connection.pause();
  }

  resume(): void {
    this.#connection.resume();
  }

  /** Closes the connection abruptly. */
  disconnect(): void {
    this.#connection.destroy();
  }

  data(bytes: Uint8Array): void {
    this.#chunks.push(Buffer.from(bytes));
    this.#missingBytes -= bytes.length;
    if (this.#missingBytes > 0) return;
    this.#received = Buffer.concat([this.#received, ...this.#chunks.splice(0)]);
    while (this.#received.length >= 4) {
      const end = 4 + this.#received.readInt32BE(0);
      this.#missingBytes = end - this.#received.length;
      if (this.#missingBytes > 0) return;
      const correlationId = this.#received.readInt32BE(4);
      const pending = this.#pending.shift();
      assert.equal(correlationId, pending?.correlationId, 'responses must arrive in request order');
      pending?.resolve(this.#received.subarray(8, end));
      this.#received = this.#received.subarray(end);
    }
  }

  drain(): void {}

  closed(error: Error | undefined): void {
    this.#isClosed = true;
    const reason = new DisconnectedError(error?.message ?? 'connection closed', { cause: error });
    for (const { reject } of this.#pending.splice(0)) reject(reason);
    this.#resolveClosed();
  }

  #expect(correlationId: number): Promise<Buffer> {
    if (this.#isClosed) return Promise.reject(new DisconnectedError('the connection is closed'));
    return new Promise((resolve, reject) => this.#pending.push({ correlationId, resolve, reject }));
  }
}

/** The connection closed before the response arrived. */
export class DisconnectedError extends Error {
  override readonly name = 'DisconnectedError';
}

/** Encodes a request, including its length prefix. */
export function encodeRequest<Request>(
  codec: Codec<Request>,
  message: Request,
  version: number,
  correlationId: number,
): Buffer {
  return Buffer.from(encodeRequestFrame(codec, message, version, correlationId, 'simulated'));
}
