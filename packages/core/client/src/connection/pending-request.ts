// The state of one request, from creation to completion.
//
//   created --> waiting for a connection --> queued --> in flight --response--> resolved
//       \______________\______________________\__________\--deadline, abort, close, error--> rejected
//
// Invariant: a request settles exactly once, and its abort listener is then removed.

import type { Codec } from '@moldau/protocol';
import { abortedError, clientError, type KafkaError, UnreachableError } from '../errors/kafka-error.ts';

export interface PendingRequestOptions {
  readonly signal?: AbortSignal | undefined;
  readonly minVersion?: number;
  readonly maxVersion?: number;
  readonly noResponse?: boolean;
  readonly brokerWaitMs?: number;
  readonly disconnectOnTimeout?: boolean;
}

/** The part of a connection that a request uses when it times out or is aborted. */
interface RequestConnection {
  readonly name: string;
  closedByClient: boolean;
  close(error: KafkaError): void;
}

export class PendingRequest {
  readonly requestCodec: Codec<unknown>;
  readonly responseCodec: Codec<unknown>;
  /**
   * The message, or a function from version to message. If undefined, nothing is sent and the request
   * resolves with the negotiated version.
   */
  readonly message: unknown;
  /** Monotonic time at which the request times out, in ms. */
  readonly deadline: number;
  readonly timeout: number;
  readonly minVersion: number;
  readonly maxVersion: number;
  readonly noResponse: boolean;
  readonly brokerWaitMs: number;
  /** Whether a timeout or abort also closes the connection. */
  readonly disconnectOnTimeout: boolean;
  settled = false;
  /**
   * The last error that kept the request from being sent, such as a failed connection attempt. A timeout
   * reports it as the cause.
   */
  failure: KafkaError | undefined;

  // The next five fields are set by the connection that sends the request.
  connection: RequestConnection | undefined;
  correlationId = 0;
  version = 0;
  sentAt = 0;
  /** How long, in ms, the connection waits for the response once this request is the oldest in flight. */
  responseTimeout = 0;

  readonly #resolve: (response: never) => void;
  readonly #reject: (error: unknown) => void;
  readonly #signal: AbortSignal | undefined;
  #onAbort: (() => void) | undefined;
  /** Called when the request settles. */
  onSettled: ((request: PendingRequest) => void) | undefined;

  constructor(
    requestCodec: Codec<unknown>,
    responseCodec: Codec<unknown>,
    message: unknown,
    deadline: number,
    timeout: number,
    options: PendingRequestOptions | undefined,
    resolve: (response: never) => void,
    reject: (error: unknown) => void,
  ) {
    this.requestCodec = requestCodec;
    this.responseCodec = responseCodec;
    this.message = message;
    this.deadline = deadline;
    this.timeout = timeout;
    this.minVersion = Math.max(requestCodec.lowestVersion, options?.minVersion ?? 0);
    this.maxVersion = Math.min(requestCodec.highestVersion, options?.maxVersion ?? Infinity);
    this.noResponse = options?.noResponse === true;
    this.brokerWaitMs = options?.brokerWaitMs ?? 0;
    this.disconnectOnTimeout = options?.disconnectOnTimeout === true;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#signal = options?.signal;
    if (this.#signal !== undefined) this.#listenForAbort(this.#signal);
  }

  /** The API name, such as `Produce`. */
  get api(): string {
    return this.requestCodec.name.replace(/Request$/, '');
  }

  resolve(response: unknown): void {
    if (this.settled) return;
    this.#settle();
    this.#resolve(response as never);
  }

  reject(error: unknown): void {
    if (this.settled) return;
    this.#settle();
    this.#reject(error);
  }

  /** Rejects the request with TIMED_OUT. */
  rejectWithTimeout(): void {
    const { connection, failure } = this;
    if (connection !== undefined) {
      const message = `no response to ${this.api} within ${this.timeout} ms`;
      this.reject(clientError('TIMED_OUT', message, { retriable: true, broker: connection.name }));
      this.#maybeDisconnect(message);
      return;
    }
    const reason = failure === undefined ? '' : `; the last attempt failed with ${failure.message}`;
    const message = `no connection for ${this.api} within ${this.timeout} ms${reason}`;
    this.reject(new UnreachableError(message, this.timeout, { cause: failure }));
  }

  #listenForAbort(signal: AbortSignal): void {
    if (signal.aborted) {
      this.reject(abortedError(signal, this.api));
      return;
    }
    this.#onAbort = () => {
      this.reject(abortedError(signal, this.api));
      // An abort does not indicate a broker failure, so mark the disconnect as intentional.
      if (this.disconnectOnTimeout && this.connection !== undefined) this.connection.closedByClient = true;
      this.#maybeDisconnect(`${this.api} was aborted`);
    };
    signal.addEventListener('abort', this.#onAbort, { once: true });
  }

  #maybeDisconnect(reason: string): void {
    const { connection } = this;
    if (!this.disconnectOnTimeout || connection === undefined) return;
    const message = `the client closed the connection: ${reason}`;
    connection.close(clientError('CONNECTION_FAILED', message, { retriable: true, broker: connection.name }));
  }

  #settle(): void {
    this.settled = true;
    if (this.#onAbort !== undefined) this.#signal!.removeEventListener('abort', this.#onAbort);
    this.onSettled?.(this);
  }
}
