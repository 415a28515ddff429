// The RequestContext of a request in progress. It also measures the request's event loop time for the
// request_percentage quota. Nothing is measured while no quotas are defined.
//
//   [ decode, handler up to its first await ]   ...waiting...   [ encode response ]
//   startWork                       pauseWork                   startWork  finishWork
import { MAX_INT32 } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import type { ClientConnection, RequestContext } from '../api/context.ts';
import type { ClientQuotas } from '../security/quotas/client-quotas.ts';
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import type { ReceivedFrame } from './request-pipeline.ts';

/** The connection that a request arrived on, as the dispatcher sees it. */
export interface RequestChannel {
  readonly clientHost: string;
  readonly connection: ClientConnection;
  /** The user name, or `ANONYMOUS` if the client has not authenticated. */
  readonly principal: string;
  /** Mutes the connection for `ms` milliseconds: no request is read or started. Responses are still sent. */
  mute(ms: number): void;
  /**
   * Reserves memory for a response (see RequestContext). With `force`, the call never waits, even if the
   * reservation exceeds the pool's limit.
   */
  reserveResponseBytes(requestedBytes: number, force: boolean): number | Promise<number>;
  onClosed(callback: () => void): () => void;
  onNextRequest(callback: () => void): () => void;
  /** Closes the connection after the responses that were already written. */
  stop(): void;
}

export class RunningRequest implements RequestContext {
  readonly apiVersion: number;
  readonly clientId: string;
  readonly memory: PooledBuffer | undefined;
  readonly requestBytes: number;
  /** Callbacks to run once the response has been sent. */
  readonly sentCallbacks: (() => void)[] = [];
  /**
   * Releases the request's permit from LargeRequestLimiter, which limits how many decoded large requests are
   * in memory. Undefined if the request holds no permit.
   */
  permit: (() => void) | undefined;
  /** How long to mute the connection for exceeding a quota, in ms. 0 if the request is not throttled. */
  throttleMs = 0;
  readonly #channel: RequestChannel;
  readonly #clock: Clock;
  /** The client quotas, or undefined if none apply to this request. */
  readonly #quotas: ClientQuotas | undefined;
  /**
   * When the request last started or resumed running on the event loop. Undefined while the request waits.
   */
  #workingSinceMs: number | undefined;
  #unrecordedMs = 0;
  #quotaChecked = false;

  /** @param quotas the client quotas, or undefined if none apply to this request */
  constructor(
    { frame, memory }: ReceivedFrame,
    channel: RequestChannel,
    header: { readonly apiVersion: number; readonly clientId: string },
    clock: Clock,
    quotas: ClientQuotas | undefined,
  ) {
    this.apiVersion = header.apiVersion;
    this.clientId = header.clientId;
    this.memory = memory;
    this.requestBytes = frame.length;
    this.#channel = channel;
    this.#clock = clock;
    this.#quotas = quotas;
  }

  get principal(): string {
    return this.#channel.principal;
  }

  get connection(): ClientConnection {
    return this.#channel.connection;
  }

  get clientHost(): string {
    return this.#channel.clientHost;
  }

  reserveResponseBytes(requestedBytes: number): number | Promise<number> {
    if (requestedBytes === 0) this.releasePermit();
    return this.#channel.reserveResponseBytes(requestedBytes, this.permit !== undefined);
  }

  releasePermit(): void {
    this.permit?.();
    this.permit = undefined;
  }

  onClosed(callback: () => void): () => void {
    return this.#channel.onClosed(callback);
  }

  onNextRequest(callback: () => void): () => void {
    return this.#channel.onNextRequest(callback);
  }

  onSent(callback: () => void): void {
    this.sentCallbacks.push(callback);
  }

  throttle(ms: number): void {
    // A tiny quota can yield a time that the response cannot encode.
    this.throttleMs = Math.min(Math.max(this.throttleMs, ms), MAX_INT32);
  }

  applyRequestQuota(): number {
    if (this.#quotas === undefined || this.#quotaChecked) return 0;
    this.#quotaChecked = true;
    this.#accumulate();
    const ms = this.#quotas.recordRequestTime(this, this.#takeUnrecordedMs(), this.#clock.monotonic());
    this.throttle(ms);
    return ms;
  }

  /**
   * Starts measuring event loop time.
   * @param sinceMs the monotonic time at which the work began (default: now)
   */
  startWork(sinceMs?: number): void {
    if (this.#quotas !== undefined) this.#workingSinceMs = sinceMs ?? this.#clock.monotonic();
  }

  /** Stops measuring event loop time. Called when the handler returns or starts waiting. */
  pauseWork(): void {
    this.#accumulate();
    this.#workingSinceMs = undefined;
  }

  /**
   * Charges the remaining processing time to the client's quota after the response has been encoded. The
   * response's throttle time is fixed by then, so this time can throttle only the client's next request. As
   * in Kafka, requests without a response do not count towards the quota.
   */
  finishWork(): void {
    if (this.#quotas === undefined || !this.#quotaChecked) return;
    this.pauseWork();
    this.#quotas.recordRequestTimeUnthrottled(this, this.#takeUnrecordedMs(), this.#clock.monotonic());
  }

  #accumulate(): void {
    if (this.#workingSinceMs === undefined) return;
    const nowMs = this.#clock.monotonic();
    this.#unrecordedMs += nowMs - this.#workingSinceMs;
    this.#workingSinceMs = nowMs;
  }

  #takeUnrecordedMs(): number {
    const ms = this.#unrecordedMs;
    this.#unrecordedMs = 0;
    return ms;
  }
}
