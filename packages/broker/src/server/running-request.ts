// The RequestContext of a request in progress. Also measures its event loop time for the request_percentage
// quota.
//
//   [ decode, handler up to its first await ]   ...waiting...   [ encode response ]
//   startWork                       pauseWork                   startWork  finishWork
//
// Nothing is measured while no quotas are defined.
import type { Clock } from '@moldau/runtime';
import type { ClientConnection, RequestContext } from '../handlers/services.ts';
import type { PooledBuffer } from '../log/batch-memory.ts';
import type { ClientQuotas } from '../security/quotas/client-quotas.ts';
import type { RequestChannel } from './dispatch.ts';
import type { ReceivedFrame } from './request-pipeline.ts';

export class RunningRequest implements RequestContext {
  readonly apiVersion: number;
  readonly clientId: string;
  readonly memory: PooledBuffer | undefined;
  readonly requestBytes: number;
  /** Callbacks to run once the response has been sent. */
  readonly sentCallbacks: (() => void)[] = [];
  /** Releases the large-request permit. Undefined if the request does not hold one. */
  permit: (() => void) | undefined;
  /** How long to mute the connection. */
  throttleMs = 0;
  readonly #channel: RequestChannel;
  readonly #clock: Clock;
  /** Undefined if no quotas apply. */
  readonly #quotas: ClientQuotas | undefined;
  /** The start of the current unrecorded work interval. Undefined while the request waits. */
  #workingSinceMs: number | undefined;
  #unrecordedMs = 0;
  #quotaChecked = false;

  /** @param quotas undefined if no quotas apply */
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

  onSent(callback: () => void): void {
    this.sentCallbacks.push(callback);
  }

  throttle(ms: number): void {
    this.throttleMs = Math.max(this.throttleMs, ms);
  }

  throttleForWork(): number {
    if (this.#quotas === undefined || this.#quotaChecked) return 0;
    this.#quotaChecked = true;
    this.#accumulate();
    const ms = this.#quotas.recordRequestTime(this, this.#takeUnrecordedMs(), this.#clock.monotonic());
    this.throttle(ms);
    return ms;
  }

  /** @param sinceMs when the work began (default: now) */
  startWork(sinceMs?: number): void {
    if (this.#quotas !== undefined) this.#workingSinceMs = sinceMs ?? this.#clock.monotonic();
  }

  /** Called when the handler returns or starts waiting. */
  pauseWork(): void {
    this.#accumulate();
    this.#workingSinceMs = undefined;
  }

  /**
   * Called after encoding. The encoding time counts towards the client's next request. Requests without a
   * response are exempt, as in Kafka.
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
