// The RequestContext of a request in progress. Also measures its event loop time for the request_percentage
// quota.
//
//   [ decode, handler up to its first await ]   ...waiting...   [ encode response ]
//   startWork                       pauseWork                   startWork  finishWork
//
// Nothing is measured while no quotas are defined.
import type { Clock } from '@moldau/runtime';
import type { ClientConnection, RequestContext } from '../handlers/services.ts';
import type { BatchMemory } from '../log/batch-memory.ts';
import type { ClientQuotas } from '../security/quotas/client-quotas.ts';
import type { Peer } from './dispatch.ts';
import type { Received } from './request-pipeline.ts';

export class RunningRequest implements RequestContext {
  readonly apiVersion: number;
  readonly clientId: string;
  readonly memory: BatchMemory | undefined;
  readonly requestBytes: number;
  /** Callbacks to run once the response has been sent. */
  readonly sent: (() => void)[] = [];
  /** Releases the large-request permit. Undefined if the request does not hold one. */
  place: (() => void) | undefined;
  /** How long to mute the connection. */
  throttleMs = 0;
  readonly #peer: Peer;
  readonly #clock: Clock;
  /** Undefined if no quotas apply. */
  readonly #quotas: ClientQuotas | undefined;
  /** The start of the current unrecorded work interval. Undefined while the request waits. */
  #workingSinceMs: number | undefined;
  #uncountedMs = 0;
  #judged = false;

  /** @param quotas undefined if no quotas apply */
  constructor(
    { frame, memory }: Received,
    peer: Peer,
    header: { readonly apiVersion: number; readonly clientId: string },
    clock: Clock,
    quotas: ClientQuotas | undefined,
  ) {
    this.apiVersion = header.apiVersion;
    this.clientId = header.clientId;
    this.memory = memory;
    this.requestBytes = frame.length;
    this.#peer = peer;
    this.#clock = clock;
    this.#quotas = quotas;
  }

  get principal(): string {
    return this.#peer.principal;
  }

  get connection(): ClientConnection {
    return this.#peer.connection;
  }

  get clientHost(): string {
    return this.#peer.clientHost;
  }

  answerRoom(wanted: number): number | Promise<number> {
    if (wanted === 0) this.leavePlace();
    return this.#peer.answerRoom(wanted, this.place !== undefined);
  }

  leavePlace(): void {
    this.place?.();
    this.place = undefined;
  }

  onClosed(callback: () => void): () => void {
    return this.#peer.onClosed(callback);
  }

  onSent(callback: () => void): void {
    this.sent.push(callback);
  }

  throttle(ms: number): void {
    this.throttleMs = Math.max(this.throttleMs, ms);
  }

  throttleForWork(): number {
    if (this.#quotas === undefined || this.#judged) return 0;
    this.#judged = true;
    this.#count();
    const ms = this.#quotas.worked(this, this.#take(), this.#clock.monotonic());
    this.throttle(ms);
    return ms;
  }

  /** @param sinceMs when the work began (default: now) */
  startWork(sinceMs?: number): void {
    if (this.#quotas !== undefined) this.#workingSinceMs = sinceMs ?? this.#clock.monotonic();
  }

  /** Called when the handler returns or starts waiting. */
  pauseWork(): void {
    this.#count();
    this.#workingSinceMs = undefined;
  }

  /**
   * Called after encoding. The encoding time counts towards the client's next request. Requests without a
   * response are exempt, as in Kafka.
   */
  finishWork(): void {
    if (this.#quotas === undefined || !this.#judged) return;
    this.pauseWork();
    this.#quotas.workedUnthrottled(this, this.#take(), this.#clock.monotonic());
  }

  #count(): void {
    if (this.#workingSinceMs === undefined) return;
    const nowMs = this.#clock.monotonic();
    this.#uncountedMs += nowMs - this.#workingSinceMs;
    this.#workingSinceMs = nowMs;
  }

  #take(): number {
    const ms = this.#uncountedMs;
    this.#uncountedMs = 0;
    return ms;
  }
}
