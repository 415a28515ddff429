// Manages the connection for one broker and connection key. It connects on demand and reconnects with
// backoff.
//
//   idle ──request──> connecting ──> connected ──disconnect──> idle
//                         | failure
//                         v
//                     backing off ──> connecting if requests are queued, else idle
//
// The backoff ends early when another connection to the same address succeeds.
//
// Invariants: every queued request is passed either to a connection or to `onFailed`.

import type { Clock, Random, Timer } from '@moldau/runtime';

import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import { backoff, type BackoffLimits } from './backoff.ts';
import type { KafkaConnection } from './kafka-connection.ts';
import type { PendingRequest } from './pending-request.ts';

export type LinkState = 'idle' | 'connecting' | 'connected' | 'backing off';

export interface LinkOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly reconnectBackoff: BackoffLimits;
  /** Opens a connection and completes the handshake. Rejects with a KafkaError. */
  connect(): Promise<KafkaConnection>;
  /** Called when the connection is ready. */
  onReady(link: BrokerLink): void;
  /** Called when connecting fails. The callee takes over the queued requests in `waiting`. */
  onFailed(link: BrokerLink, error: KafkaError, waiting: PendingRequest[]): void;
  /** Called when the connection closes. */
  onDisconnected(link: BrokerLink, connection: KafkaConnection): void;
  /** Called when the backoff ends and no request is queued. */
  onIdle(link: BrokerLink): void;
}

export class BrokerLink {
  readonly #options: LinkOptions;
  #state: LinkState = 'idle';
  #connection: KafkaConnection | undefined;
  #waiting: PendingRequest[] = [];
  #timer: Timer | undefined;
  #failures = 0;
  #lastError: KafkaError | undefined;
  #closed = false;

  constructor(options: LinkOptions) {
    this.#options = options;
  }

  get state(): LinkState {
    return this.#state;
  }

  get connection(): KafkaConnection | undefined {
    return this.#connection;
  }

  /** The error of the last connection attempt, or undefined if it succeeded. */
  get lastError(): KafkaError | undefined {
    return this.#lastError;
  }

  /** Sends the request, or queues it until the connection is ready. */
  submit(request: PendingRequest): void {
    if (this.#connection !== undefined) {
      this.#connection.submit(request);
      return;
    }
    request.failure = this.#lastError;
    this.#waiting.push(request);
    this.start();
  }

  /** Starts connecting if the link is idle. */
  start(): void {
    if (this.#state !== 'idle' || this.#closed) return;
    this.#state = 'connecting';
    this.#options.connect().then(
      (connection) => this.#handleConnected(connection),
      (error: KafkaError) => this.#handleFailure(error),
    );
  }

  /** Ends the backoff early, because another connection has reached the broker. */
  skipBackoff(): void {
    if (this.#state !== 'backing off') return;
    this.#timer?.cancel();
    this.#failures = 0;
    this.#endBackoff();
  }

  /** Closes the link permanently. Returns the queued requests, which the caller must complete. */
  close(error: KafkaError): PendingRequest[] {
    this.#closed = true;
    this.#timer?.cancel();
    this.#state = 'idle';
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.close(error);
    return this.#waiting.splice(0);
  }

  #handleConnected(connection: KafkaConnection): void {
    if (this.#closed) {
      connection.close(clientError('CLOSED', 'the client was closed'));
      return;
    }
    if (!connection.open) {
      this.#handleFailure(clientError('CONNECTION_FAILED', 'the connection closed immediately after the handshake', { retriable: true }));
      return;
    }
    this.#state = 'connected';
    this.#failures = 0;
    this.#lastError = undefined;
    this.#connection = connection;
    connection.onClosed = () => this.#handleDisconnect(connection);
    for (const request of this.#waiting.splice(0)) connection.submit(request);
    this.#options.onReady(this);
  }

  #handleFailure(error: KafkaError): void {
    if (this.#closed) return;
    const { clock, random, reconnectBackoff } = this.#options;
    this.#failures++;
    this.#lastError = error;
    this.#state = 'backing off';
    this.#timer = clock.setTimer(backoff(reconnectBackoff, this.#failures, random), () => this.#endBackoff());
    const waiting = this.#waiting.splice(0).filter((request) => !request.settled);
    for (const request of waiting) request.failure = error;
    this.#options.onFailed(this, error, waiting);
  }

  #endBackoff(): void {
    this.#state = 'idle';
    if (this.#waiting.some((request) => !request.settled)) this.start();
    else {
      this.#waiting = [];
      this.#options.onIdle(this);
    }
  }

  #handleDisconnect(connection: KafkaConnection): void {
    if (this.#connection !== connection) return;
    this.#connection = undefined;
    this.#state = 'idle';
    this.#options.onDisconnected(this, connection);
  }
}
