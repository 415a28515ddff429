// A raw protocol client for simulations. It does not retry, hide errors or cache metadata, so a test sees
// exactly what the broker does.
//
// It asserts that responses arrive in request order and that each is decoded completely.
import assert from 'node:assert/strict';
import { Reader, responseHeaderVersion, type Codec } from '@moldau/protocol';
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import type { Address, Connection, ConnectionHandler, Network } from '@moldau/runtime';

/** The connection closed before the response arrived. */
export class Disconnected extends Error {
  override readonly name = 'Disconnected';
}

interface Waiting {
  readonly correlationId: number;
  readonly resolve: (answer: Buffer) => void;
  readonly reject: (error: Error) => void;
}

export class SimulatedClient implements ConnectionHandler {
  readonly #waiting: Waiting[] = [];
  /** Resolves when either side closes the connection. */
  readonly ended: Promise<void>;
  #connection!: Connection;
  #received: Buffer = Buffer.alloc(0);
  #nextCorrelationId = 1;
  #over = false;
  #onEnded!: () => void;

  private constructor() {
    this.ended = new Promise((resolve) => {
      this.#onEnded = resolve;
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
      throw new Disconnected((error as Error).message, { cause: error });
    }
    return client;
  }

  /** True once either side has closed the connection. */
  get over(): boolean {
    return this.#over;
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
    const answer = this.#expect(correlationId);
    this.sendBytes(encodeRequest(request, message, version, correlationId));
    const bytes = await answer;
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
    if (!this.#over) this.#connection.write([bytes]);
  }

  /** Sends a raw frame. Resolves to the part of the response after the correlation ID. */
  requestBytes(frame: Uint8Array, correlationId: number): Promise<Buffer> {
    const answer = this.#expect(correlationId);
    const length = Buffer.alloc(4);
    length.writeInt32BE(frame.length);
    this.sendBytes(Buffer.concat([length, frame]));
    return answer;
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
    this.#received = Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= 4) {
      const end = 4 + this.#received.readInt32BE(0);
      if (this.#received.length < end) return;
      const correlationId = this.#received.readInt32BE(4);
      const waiting = this.#waiting.shift();
      assert.equal(correlationId, waiting?.correlationId, 'responses must arrive in request order');
      waiting?.resolve(this.#received.subarray(8, end));
      this.#received = this.#received.subarray(end);
    }
  }

  drain(): void {}

  closed(error: Error | undefined): void {
    this.#over = true;
    const reason = new Disconnected(error?.message ?? 'connection closed', { cause: error });
    for (const { reject } of this.#waiting.splice(0)) reject(reason);
    this.#onEnded();
  }

  #expect(correlationId: number): Promise<Buffer> {
    if (this.#over) return Promise.reject(new Disconnected('the connection is closed'));
    return new Promise((resolve, reject) => this.#waiting.push({ correlationId, resolve, reject }));
  }
}

/** Encodes a request, including its length prefix. */
export function encodeRequest<Request>(
  codec: Codec<Request>,
  message: Request,
  version: number,
  correlationId: number,
): Buffer {
  return Buffer.from(requestFrame(codec, message, version, correlationId, 'simulated'));
}
