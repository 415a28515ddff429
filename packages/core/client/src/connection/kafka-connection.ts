// A pipelined connection to one broker. Responses arrive in request order and are checked by correlation id.
//
//   submit ──> [ queue ] ──encode──> [ outgoing ] ──one write per tick──> socket
//                 ^                                                        |
//                 | blocked by maxInFlight, throttling                     v
//                 | or reauthentication                      [ in flight ] <── responses
//
// The connection closes if the oldest in-flight request gets no response in time. The limit is
// `requestTimeout` plus the request's `brokerWaitMs`, or the request's own timeout if that is longer. It is
// measured from when the request became the oldest in flight. If a request's own deadline passes first, the
// request is rejected and its late response is discarded.
//
// Invariants:
// - Every submitted request completes.
// - No request is sent twice.
// - After the connection has closed, none of its timers fires and no response is processed.

import assert from 'node:assert/strict';
import { Fifo } from '@moldau/primitives';
import { type Codec, EncodeError, Reader, responseHeaderVersion } from '@moldau/protocol';
import type { Clock, Connection, ConnectionHandler, Timer } from '@moldau/runtime';
import { connectionChannel, requestChannel } from '../diagnostics/channels.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { BrokerVersions } from './broker-versions.ts';
import {
  responseDecodingError,
  describeDisconnect,
  POSSIBLE_CERTIFICATE_HINT,
  requestEncodingError,
} from './connection-errors.ts';
import { encodeRequestFrame, FrameReader } from './framing.ts';
import { PendingRequest } from './pending-request.ts';
import { RequestTrace } from './request-trace.ts';

export interface KafkaConnectionOptions {
  readonly clock: Clock;
  readonly clientId: string;
  /** The bootstrap or advertised address. */
  readonly host: string;
  readonly port: number;
  /** The broker id, or -1 if unknown. */
  readonly broker: number;
  /** How long, in ms, the connection waits for the response to its oldest in-flight request. */
  readonly requestTimeout: number;
  /** Maximum response size, in bytes. */
  readonly maxResponseBytes: number;
  /** Maximum number of in-flight requests. Further requests are queued. */
  readonly maxInFlight: number;
  /** Whether the connection authenticates with SASL. */
  readonly usesSasl: boolean;
  /** Idle time in ms after which the connection closes. Infinity disables the idle timeout. */
  readonly idleTimeout: number;
}

export class KafkaConnection implements ConnectionHandler {
  readonly options: KafkaConnectionOptions;
  readonly openedAt: number;
  /** The broker's API versions. Undefined until the handshake completes. */
  versions: BrokerVersions | undefined;
  /** The broker id, or -1 for a bootstrap address. */
  broker: number;
  /**
   * Whether the client closed the connection on purpose, because the connection was idle or a request with
   * `disconnectOnTimeout` was aborted.
   */
  closedByClient = false;
  /** Called once on close, with the error that pending requests were rejected with. */
  onClosed: ((error: KafkaError) => void) | undefined;

  readonly #id = Symbol('connection');
  readonly #socket: Connection;
  readonly #frames: FrameReader;
  readonly #queue = new Fifo<PendingRequest>();
  readonly #inFlight = new Fifo<PendingRequest>();
  /** Created lazily, once the diagnostics channel has a subscriber. */
  #trace: RequestTrace | undefined;
  #outgoing: Uint8Array[] = [];
  #flushing = false;
  #nextCorrelationId = 1;
  #lastUsed: number;
  #lastResponseAt = -Infinity;
  #watchdog: Timer | undefined;
  #watchdogAt = Infinity;
  #throttledUntil = 0;
  #throttleTimer: Timer | undefined;
  #sessionTimer: Timer | undefined;
  #paused = false;
  /** Number of responses since the handshake. */
  #responseCount = 0;
  #closeError: KafkaError | undefined;

  constructor(socket: Connection, options: KafkaConnectionOptions) {
    this.options = options;
    this.broker = options.broker;
    this.#socket = socket;
    this.#frames = new FrameReader(options.maxResponseBytes, this.#handleFrame);
    this.openedAt = options.clock.monotonic();
    this.#lastUsed = this.openedAt;
  }

  /** The broker id and address, for error messages. */
  get name(): string {
    const { broker } = this;
    const { host, port } = this.options;
    return broker < 0 ? `${host}:${port}` : `${broker} at ${host}:${port}`;
  }

  get open(): boolean {
    return this.#closeError === undefined;
  }

  /** Number of queued and in-flight requests. */
  get load(): number {
    return this.#inFlight.length + this.#queue.length;
  }

  /** Sends the request, or queues it while sending is blocked. */
  submit(request: PendingRequest): void {
    if (request.settled) return;
    if (this.#closeError !== undefined) {
      request.reject(this.#closeError);
      return;
    }
    request.connection = this;
    if (this.#isSendBlocked()) this.#queue.push(request);
    else this.#send(request);
  }

  /** Sends a handshake or authentication request, bypassing the queue. */
  submitUrgent(request: PendingRequest, version: number): void {
    if (request.settled) return;
    if (this.#closeError !== undefined) {
      request.reject(this.#closeError);
      return;
    }
    request.connection = this;
    this.#sendVersion(request, version);
  }

  /**
   * Pauses sending. Requests passed to `submit()` are queued until `resume()` is called. In-flight requests
   * are not affected.
   */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#sendQueued();
  }

  /**
   * Stores the reauthentication timer so that closing the connection cancels it. Call this only after the
   * previous timer has fired.
   */
  setSessionTimer(timer: Timer): void {
    this.#sessionTimer = timer;
    if (this.#closeError !== undefined) timer.cancel();
  }

  /** Closes the connection and rejects its requests with `error`. */
  close(error: KafkaError): void {
    if (this.#closeError !== undefined) return;
    this.#finish(error);
    this.#socket.destroy();
  }

  data(bytes: Uint8Array): void {
    try {
      this.#frames.push(bytes);
    } catch (error) {
      this.close(responseDecodingError(error, this.name));
    }
  }

  drain(): void {}

  /** Called by the network layer when the socket has closed. Rejects all pending requests. */
  closed(error: Error | undefined): void {
    if (this.#closeError !== undefined) return;
    const { description, hint, retriable } = describeDisconnect(error);
    const suffix = this.#inFlight.length > 0 ? ' before the response arrived' : '';
    // A broker that requires SASL closes the connection at the first unauthenticated request.
    const oldestInFlight = this.#inFlight.first();
    const mayNeedSasl =
      this.versions !== undefined &&
      !this.options.usesSasl &&
      this.#responseCount === 0 &&
      oldestInFlight !== undefined;
    // A broker or a proxy can reject a client certificate without a TLS alert, by closing the connection.
    const mayNeedCertificate = this.versions === undefined && this.#socket.tlsPeer !== undefined;
    const saslHint = mayNeedSasl ? 'If the cluster requires authentication, set `sasl`.' : undefined;
    this.#finish(
      clientError('CONNECTION_FAILED', `${description}${suffix}`, {
        retriable,
        broker: this.name,
        cause: error,
        hint: hint ?? (mayNeedCertificate ? POSSIBLE_CERTIFICATE_HINT : saslHint),
      }),
    );
  }

  #isSendBlocked(): boolean {
    return (
      this.#queue.length > 0 ||
      this.#paused ||
      this.#throttleTimer !== undefined ||
      this.#inFlight.length >= this.options.maxInFlight
    );
  }

  #sendQueued(): void {
    while (
      this.#queue.length > 0 &&
      this.#closeError === undefined &&
      !this.#paused &&
      this.#throttleTimer === undefined &&
      this.#inFlight.length < this.options.maxInFlight
    ) {
      const request = this.#queue.shift()!;
      if (!request.settled) this.#send(request);
    }
  }

  #send(request: PendingRequest): void {
    const { versions } = this;
    assert(versions !== undefined, 'requests are submitted after the handshake');
    const { minVersion, maxVersion } = request;
    const apiKey = request.requestCodec.apiKey;
    const version = versions.highest(apiKey, minVersion, maxVersion);
    if (request.message === undefined) {
      request.resolve(version);
    } else if (version === undefined) {
      request.reject(versions.unsupportedError({ apiKey, min: minVersion, max: maxVersion }, this.name));
    } else {
      this.#sendVersion(request, version);
    }
  }

  #sendVersion(request: PendingRequest, version: number): void {
    const { clock, clientId, requestTimeout } = this.options;
    const correlationId = this.#nextCorrelationId;
    this.#nextCorrelationId = nextCorrelationId(correlationId);
    let frame;
    try {
      const { message } = request;
      const built =
        typeof message === 'function' ? (message as (version: number) => unknown)(version) : message;
      frame = encodeRequestFrame(request.requestCodec, built, version, correlationId, clientId);
    } catch (error) {
      request.reject(
        error instanceof EncodeError ? requestEncodingError(error, request.api, this.name) : error,
      );
      return;
    }
    request.correlationId = correlationId;
    request.version = version;
    const now = clock.monotonic();
    this.#lastUsed = now;
    request.sentAt = now;
    request.responseTimeout = Math.max(request.timeout, requestTimeout + request.brokerWaitMs);
    for (const chunk of frame.chunks) this.#outgoing.push(chunk);
    if (requestChannel.hasSubscribers) (this.#trace ??= new RequestTrace(this)).start(request, frame.bytes);
    if (request.noResponse) this.#writeWithoutResponse(request);
    else {
      this.#inFlight.push(request);
      if (!this.#flushing) {
        this.#flushing = true;
        queueMicrotask(this.#flush);
      }
    }
    // The watchdog might be armed for the idle timeout, which can expire later than this request's timeout,
    // so bring it forward if necessary. This is not needed if an earlier request is in flight. The watchdog
    // is then armed for that request, and rearms itself when it fires.
    if (this.#inFlight.length <= 1) {
      const stalledAt = now + request.responseTimeout;
      if (stalledAt < this.#watchdogAt) this.#armWatchdog(stalledAt);
    }
  }

  /** Writes a request that has no response. The request completes when the socket write completes. */
  #writeWithoutResponse(request: PendingRequest): void {
    this.#socket.write(this.#outgoing.splice(0), () => {
      if (this.#closeError !== undefined) request.reject(this.#closeError);
      else
        request.resolve({
          message: undefined,
          version: request.version,
          broker: this.broker,
          connection: this.#id,
        });
      this.#trace?.end(request, 0, undefined);
    });
  }

  /** Writes all requests of this tick with one socket write. */
  readonly #flush = (): void => {
    this.#flushing = false;
    if (this.#outgoing.length === 0 || this.#closeError !== undefined) return;
    const chunks = this.#outgoing;
    this.#outgoing = [];
    this.#socket.write(chunks);
  };

  readonly #handleFrame = (frame: Uint8Array): void => {
    const reader = new Reader(frame);
    const correlationId = reader.int32('correlationId');
    const request = this.#inFlight.first();
    if (request === undefined || request.correlationId !== correlationId) {
      const expected = request === undefined ? 'none' : String(request.correlationId);
      throw clientError(
        'PROTOCOL_ERROR',
        `received a response with correlation id ${correlationId}, expected ${expected}`,
      );
    }
    this.#inFlight.shift();
    this.#lastResponseAt = this.options.clock.monotonic();
    const { version } = request;
    let message: unknown;
    try {
      if (responseHeaderVersion(request.requestCodec.apiKey, version) >= 1) reader.unknownTags();
      message = request.responseCodec.decode(reader, version);
    } catch (error) {
      // The frame boundary is known, so later responses are still readable.
      const failure = responseDecodingError(error, this.name);
      this.#trace?.end(request, frame.length, failure);
      request.reject(failure);
      this.#sendQueued();
      return;
    }
    const throttle = (message as { readonly throttleTimeMs?: number }).throttleTimeMs;
    if (throttle !== undefined && throttle > 0) this.#throttle(throttle);
    if (this.versions !== undefined) this.#responseCount++;
    this.#trace?.end(request, frame.length, undefined);
    if (!request.settled) request.resolve({ message, version, broker: this.broker, connection: this.#id });
    if (this.#queue.length > 0) this.#sendQueued();
  };

  /**
   * Stops sending for the throttle time (KIP-219). The broker does not read from the connection during that
   * time anyway.
   */
  #throttle(ms: number): void {
    const { clock } = this.options;
    const until = clock.monotonic() + ms;
    if (until <= this.#throttledUntil) return;
    this.#throttledUntil = until;
    this.#throttleTimer?.cancel();
    this.#throttleTimer = clock.setTimer(ms, () => {
      this.#throttleTimer = undefined;
      this.#sendQueued();
    });
  }

  /** Arms the watchdog, a single timer that detects both a stalled request and an idle connection. */
  #armWatchdog(at: number): void {
    const { clock } = this.options;
    this.#watchdog?.cancel();
    this.#watchdogAt = at;
    this.#watchdog = clock.setTimer(Math.max(0, at - clock.monotonic()), () => {
      this.#watchdog = undefined;
      this.#watchdogAt = Infinity;
      this.#checkTimeouts(clock.monotonic());
    });
  }

  #checkTimeouts(now: number): void {
    const { idleTimeout } = this.options;
    const oldest = this.#inFlight.first();
    if (oldest !== undefined) {
      // The timeout counts from when the request was sent or the previous response arrived, whichever is
      // later.
      const stalledAt = Math.max(oldest.sentAt, this.#lastResponseAt) + oldest.responseTimeout;
      if (stalledAt > now) {
        this.#armWatchdog(stalledAt);
        return;
      }
      this.close(
        this.#connectionError(
          `closed the connection after ${oldest.responseTimeout} ms without a response to ${oldest.api}`,
        ),
      );
    } else if (this.#queue.length === 0 && now >= this.#lastUsed + idleTimeout) {
      this.closedByClient = true;
      this.close(this.#connectionError('the connection was idle'));
    } else if (idleTimeout < Infinity) {
      this.#armWatchdog(Math.max(this.#lastUsed + idleTimeout, now + 1));
    }
  }

  #connectionError(message: string): KafkaError {
    return clientError('CONNECTION_FAILED', message, { retriable: true, broker: this.name });
  }

  #finish(error: KafkaError): void {
    this.#closeError = error;
    this.#frames.stop();
    this.#watchdog?.cancel();
    this.#throttleTimer?.cancel();
    this.#sessionTimer?.cancel();
    this.#outgoing = [];
    for (const request of [...this.#inFlight.drain(), ...this.#queue.drain()]) {
      this.#trace?.end(request, 0, error);
      request.reject(error);
    }
    this.onClosed?.(error);
    if (connectionChannel.hasSubscribers) {
      const { clientId, host, port } = this.options;
      connectionChannel.publish({ clientId, event: 'closed', host, port, error });
    }
  }
}

/** Returns the next correlation id. It wraps to 0 after the largest int32. */
export function nextCorrelationId(correlationId: number): number {
  return (correlationId + 1) & 0x7fffffff;
}

/**
 * Sends an ApiVersions or SASL request, bypassing the connection's send queue.
 *
 * @throws KafkaError if the connection fails or stops responding
 */
export function sendControlRequest<Request, Response>(
  connection: KafkaConnection,
  request: Codec<Request>,
  response: Codec<Response>,
  message: Request,
  version: number,
): Promise<Response> {
  const { clock, requestTimeout } = connection.options;
  return new Promise((resolve, reject) => {
    const pending = new PendingRequest(
      request,
      response,
      message,
      clock.monotonic() + requestTimeout,
      requestTimeout,
      undefined,
      (response: { readonly message: Response }) => resolve(response.message),
      reject,
    );
    connection.submitUrgent(pending, version);
  });
}
