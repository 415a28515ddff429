// A connection from this broker to another. It connects on first use and reconnects after a failure. Requests
// are pipelined, and responses are matched by correlation ID.
//
//   idle --request--> connecting, authenticating --> open --disconnect, timeout--> idle (requests rejected)
//                         | failure
//                         +--> idle; requests are rejected immediately during an exponential backoff
//
// Invariants:
// - Every request gets exactly one response or PeerError, within `requestTimeoutMs`.
// - Requests are never retried here, because only the caller knows whether that is safe.
import { Reader, responseHeaderVersion, type Codec } from '@moldau/protocol';
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import type { Address, Clock, Connection, ConnectionHandler, Dialer, Random, Timer } from '@moldau/runtime';
import type { Membership } from '../security/sasl/membership.ts';
import type { OwnConnections } from './own-connections.ts';
import { logInToPeer } from './peer-login.ts';
import { PeerError, type PeerErrorCode } from './peers.ts';

const MAX_ANSWER_BYTES = 16 * 1024 * 1024;
/** Maximum number of pending requests. Further ones are rejected as UNREACHABLE. */
const MAX_WAITING = 1_000;
const LENGTH_SIZE = 4;
const CORRELATION_ID_SIZE = 4;

export interface PeerConnectionOptions {
  readonly network: Dialer;
  readonly clock: Clock;
  readonly random: Random;
  readonly clientId: string;
  /** The connection is registered here, so that a broker of the same process recognizes it. */
  readonly ownConnections: OwnConnections;
  /** Returns the broker's current address, or undefined if the broker is unknown. */
  address(): Address | undefined;
  /** The credentials for authenticating to another process. Undefined if all brokers run in this process. */
  readonly members: Membership | undefined;
  readonly requestTimeoutMs: number;
  readonly reconnectBackoffMs: number;
  readonly reconnectBackoffMaxMs: number;
}

interface Waiting {
  readonly timer: Timer;
  readonly resolve: (answer: Uint8Array) => void;
  readonly reject: (error: PeerError) => void;
}

export class PeerConnection {
  readonly #options: PeerConnectionOptions;
  readonly #waiting = new Map<number, Waiting>();
  /** Frames to send once the connection is ready. */
  #unsent: Uint8Array[] = [];
  /** Set once the connection is authenticated. */
  #connection: Connection | undefined;
  #loggingIn: Connection | undefined;
  #connecting = false;
  #nextCorrelationId = 1;
  #failures = 0;
  #notBeforeMs = -Infinity;
  #closed = false;

  constructor(options: PeerConnectionOptions) {
    this.#options = options;
  }

  /** Sends a request and decodes its response. Rejects with a PeerError. */
  async request<Request, Response>(
    request: Codec<Request>,
    response: Codec<Response>,
    message: Request,
    over?: Connection,
  ): Promise<Response> {
    const version = request.highestVersion;
    const frameOf = (correlationId: number): Uint8Array =>
      requestFrame(request, message, version, correlationId, this.#options.clientId);
    const bytes = await (over === undefined ? this.#exchange(frameOf) : this.#send(frameOf, over));
    try {
      const reader = new Reader(bytes);
      if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
      return response.decode(reader, version);
    } catch (error) {
      throw new PeerError('UNREACHABLE', 'failed to decode the response', { cause: error });
    }
  }

  /**
   * Fails pending requests after the broker has left the cluster. A powered-off machine neither responds nor
   * closes the connection.
   */
  left(): void {
    this.#end('UNKNOWN_BROKER', 'the broker has left the cluster');
  }

  close(): void {
    this.#closed = true;
    this.#end('CLOSED', 'this broker is shutting down');
  }

  #exchange(frameOf: (correlationId: number) => Uint8Array): Promise<Uint8Array> {
    const { clock } = this.#options;
    if (this.#closed) return rejected('CLOSED', 'this broker is shutting down');
    if (this.#options.address() === undefined) return rejected('UNKNOWN_BROKER', 'the broker is not in the cluster metadata');
    if (clock.monotonic() < this.#notBeforeMs)
      return rejected('UNREACHABLE', 'the broker is unreachable, waiting for the reconnect backoff');
    if (this.#waiting.size >= MAX_WAITING)
      return rejected('UNREACHABLE', `the broker already has ${MAX_WAITING} pending requests`);
    return this.#send(frameOf, this.#connection);
  }

  /** @param connection if undefined, the request is sent once a connection is ready */
  #send(frameOf: (correlationId: number) => Uint8Array, over: Connection | undefined): Promise<Uint8Array> {
    const { clock, requestTimeoutMs } = this.#options;
    const correlationId = this.#nextCorrelationId++;
    const frame = frameOf(correlationId);
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(requestTimeoutMs, () => this.#timedOut(correlationId));
      this.#waiting.set(correlationId, { timer, resolve, reject });
      if (over !== undefined) over.write([frame]);
      else {
        this.#unsent.push(frame);
        this.#connect();
      }
    });
  }

  #connect(): void {
    const address = this.#options.address();
    if (this.#connecting || this.#loggingIn !== undefined || address === undefined) return;
    this.#connecting = true;
    const received = new AnswerReader((correlationId, answer) => this.#answered(correlationId, answer));
    let own: Connection | undefined;
    let over = false;
    const handler: ConnectionHandler = {
      data: (bytes) => {
        try {
          received.push(bytes);
        } catch (error) {
          own?.destroy(error as Error);
        }
      },
      drain: () => {},
      closed: (error) => {
        over = true;
        if (own !== undefined) this.#options.ownConnections.closed(own);
        if (own === undefined || (this.#connection !== own && this.#loggingIn !== own)) return;
        this.#end('UNREACHABLE', error?.message ?? 'the connection was closed');
      },
    };
    const opened = (connection: Connection): ConnectionHandler => {
      own = connection;
      this.#options.ownConnections.opened(connection);
      return handler;
    };
    this.#options.network.connect(address, opened).then(
      (connection) => {
        this.#connecting = false;
        if (this.#closed || over || this.#waiting.size === 0) {
          connection.destroy();
          if (!this.#closed && over) this.#failed(new Error('the connection was closed immediately after connecting'));
          return;
        }
        void this.#logIn(connection);
      },
      (error: unknown) => {
        this.#connecting = false;
        if (!this.#closed) this.#failed(error as Error);
      },
    );
  }

  async #logIn(connection: Connection): Promise<void> {
    const { members, random } = this.#options;
    if (members !== undefined) {
      this.#loggingIn = connection;
      const binding = connection.secured?.binding() ?? Buffer.alloc(0);
      try {
        await logInToPeer((...asked) => this.request(...asked, connection), members, random, binding);
      } catch (error) {
        if (this.#loggingIn !== connection) return;
        this.#failed(error as Error);
        return;
      }
      if (this.#loggingIn !== connection) return;
      this.#loggingIn = undefined;
    }
    this.#failures = 0;
    this.#connection = connection;
    connection.write(this.#unsent.splice(0));
  }

  #failed(error: Error): void {
    const { clock, random, reconnectBackoffMs, reconnectBackoffMaxMs } = this.#options;
    const delayMs = Math.min(reconnectBackoffMaxMs, reconnectBackoffMs * 2 ** Math.min(this.#failures, 16));
    this.#failures++;
    this.#notBeforeMs = clock.monotonic() + Math.round(delayMs * (0.8 + random.integer(401) / 1_000));
    this.#end('UNREACHABLE', error.message);
  }

  #answered(correlationId: number, answer: Uint8Array): void {
    const waiting = this.#waiting.get(correlationId);
    if (waiting === undefined) return;
    this.#waiting.delete(correlationId);
    waiting.timer.cancel();
    waiting.resolve(answer);
  }

  /** A missing response blocks all later ones, so the connection is closed. */
  #timedOut(correlationId: number): void {
    const waiting = this.#waiting.get(correlationId);
    if (waiting === undefined) return;
    this.#waiting.delete(correlationId);
    waiting.reject(new PeerError('TIMED_OUT', `no response within ${this.#options.requestTimeoutMs} ms`));
    this.#end('UNREACHABLE', 'the connection was closed because an earlier request timed out');
  }

  /** Closes the connection and rejects all pending requests. */
  #end(code: PeerErrorCode, reason: string): void {
    const connection = this.#connection ?? this.#loggingIn;
    this.#connection = undefined;
    this.#loggingIn = undefined;
    this.#unsent = [];
    connection?.destroy();
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { timer, reject } of waiting) {
      timer.cancel();
      reject(new PeerError(code, reason));
    }
  }
}

const rejected = (code: PeerErrorCode, reason: string): Promise<never> =>
  Promise.reject(new PeerError(code, reason));

/** Splits the byte stream into response frames: a length, a correlation ID and the remaining bytes. */
class AnswerReader {
  readonly #onAnswer: (correlationId: number, answer: Uint8Array) => void;
  #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(onAnswer: (correlationId: number, answer: Uint8Array) => void) {
    this.#onAnswer = onAnswer;
  }

  /** @throws Error if a frame has an invalid length */
  push(chunk: Uint8Array): void {
    // Copy the chunk, because the network layer reuses it after this call.
    this.#chunks.push(Buffer.from(chunk));
    this.#bytes += chunk.length;
    while (this.#bytes >= LENGTH_SIZE) {
      const length = this.#whole().readInt32BE(0);
      if (length < CORRELATION_ID_SIZE || length > MAX_ANSWER_BYTES)
        throw new Error(`invalid response length ${length}: the limit is ${MAX_ANSWER_BYTES} bytes`);
      if (this.#bytes < LENGTH_SIZE + length) return;
      const all = this.#whole();
      const end = LENGTH_SIZE + length;
      this.#chunks = [all.subarray(end)];
      this.#bytes -= end;
      this.#onAnswer(all.readInt32BE(LENGTH_SIZE), all.subarray(LENGTH_SIZE + CORRELATION_ID_SIZE, end));
    }
  }

  #whole(): Buffer {
    const [first] = this.#chunks;
    if (this.#chunks.length === 1 && first !== undefined) return first;
    const whole = Buffer.concat(this.#chunks);
    this.#chunks = [whole];
    return whole;
  }
}
