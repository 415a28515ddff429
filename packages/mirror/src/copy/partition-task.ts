// Runs the asynchronous steps around one PartitionCopy: loading its log, following the log start offset,
// backing off after errors, and sealing the log at the end.
//
// Invariant: a response is applied only if `version` is the same as when its request was built.
import { backoff, partitionKey } from '@moldau/primitives';
import { newDescribedPartition } from '@moldau/protocol/messages/describe-mirrors';
import type { OpenTransaction } from '@moldau/protocol/mirror';
import type { Clock, Random } from '@moldau/runtime';
import type { PartitionState, PartitionStatus } from '../admin.ts';
import type { Comparison } from '../compare/log-comparer.ts';
import { describeError } from '../finding.ts';
import type { PartitionLeader } from '../site/site.ts';
import type { PartitionCopy } from './partition-copy.ts';

const RETRY_BACKOFF = { initial: 50, max: 2000 };
/** An idle partition is fetched twice per second. It has no lag while the latest fetch is this recent. */
const FRESH_MS = 2000;

/** Where the source has a partition, or why it has none. */
export type Route =
  | (PartitionLeader & { readonly topicId: Uint8Array })
  | { readonly state: PartitionState; readonly reason: string };

export class PartitionTask {
  readonly copy: PartitionCopy;
  /** The `partitionKey`, which every fetch needs. */
  readonly key: string;
  /** The id of the topic on this cluster. */
  readonly topicId: string;
  version = 0;
  /** The error of the latest attempt. */
  problem: string | undefined;
  /** True while the log is being loaded or compared. */
  isReading = false;
  readonly #clock: Clock;
  readonly #random: Random;
  #route: Route | undefined;
  #failures = 0;
  #retryAtMs = -Infinity;
  #isDeleting = false;
  #comparison: AbortController | undefined;
  #sealing: 'running' | 'failed' | readonly OpenTransaction[] | undefined;

  constructor(copy: PartitionCopy, topicId: string, clock: Clock, random: Random) {
    this.copy = copy;
    this.key = partitionKey(copy);
    this.topicId = topicId;
    this.#clock = clock;
    this.#random = random;
  }

  /** The partition's leader in the source, unless the partition is stopped or closing. */
  get source(): Extract<Route, PartitionLeader> | undefined {
    const isActive = this.copy.stop === undefined && this.#sealing === undefined;
    return isActive && this.#route !== undefined && 'leader' in this.#route ? this.#route : undefined;
  }

  isDue(monotonicMs: number): boolean {
    return monotonicMs >= this.#retryAtMs;
  }

  setRoute(route: Route): void {
    const before = this.source;
    this.#route = route;
    const after = this.source;
    if (before?.leader === after?.leader && before?.leaderEpoch === after?.leaderEpoch) return;
    this.restart();
    this.#retryAtMs = -Infinity;
  }

  /** Discards the response or the comparison that is outstanding. */
  restart(): void {
    this.version += 1;
    this.#comparison?.abort();
    this.copy.restart();
  }

  fail(problem: string): void {
    this.problem = problem;
    this.#retryAtMs = this.#clock.monotonic() + backoff(RETRY_BACKOFF, ++this.#failures, this.#random);
    this.restart();
  }

  /** Called after each response that has caused no error. */
  onFetched(): void {
    const { step, hasResponse, log, sourceStart, stop } = this.copy;
    if (step !== 'copying' || !hasResponse || stop !== undefined) return;
    this.problem = undefined;
    this.#failures = 0;
    if (sourceStart > log.startOffset && !this.#isDeleting) void this.#followStart();
  }

  async load(): Promise<void> {
    const { copy } = this;
    try {
      await copy.log.flush();
      copy.load(await copy.log.readLastBatch());
      this.version += 1;
    } catch (error) {
      this.fail(describeError(error));
    } finally {
      this.isReading = false;
    }
  }

  async compare(
    compareLogs: (source: PartitionLeader, outdated: AbortSignal) => Promise<Comparison>,
  ): Promise<void> {
    const { copy, source, version } = this;
    if (source === undefined) return;
    const { signal } = (this.#comparison = new AbortController());
    this.isReading = true;
    try {
      await copy.log.flush();
      const comparison = await compareLogs(source, signal);
      if (this.version === version) copy.onCompared(comparison, this.#clock.now());
    } catch (error) {
      if (this.version === version) this.fail(describeError(error));
    } finally {
      this.#comparison = undefined;
      this.isReading = false;
    }
  }

  /** Seals the log, unless that is running or done. */
  async seal(): Promise<void> {
    if (this.#sealing !== undefined && this.#sealing !== 'failed') return;
    this.#sealing = 'running';
    try {
      this.#sealing = await this.copy.log.seal();
      this.problem = undefined;
    } catch (error) {
      this.#sealing = 'failed';
      this.problem = describeError(error);
    }
  }

  describe(): PartitionStatus {
    const { partition, log, sourceEnd, contactMs, lag } = this.copy;
    const nowMs = this.#clock.now();
    const contactAgeMs = contactMs === undefined ? -1 : Math.max(0, Math.ceil(nowMs - contactMs));
    const lagMs = Math.max(0, Math.ceil(nowMs - lag.completeAsOfMs));
    const status = newDescribedPartition({
      partition,
      leaderEpoch: log.leaderEpoch,
      endOffset: log.durableEndOffset,
      sourceEndOffset: sourceEnd,
      lagMs: log.durableEndOffset >= sourceEnd && contactMs !== undefined && lagMs < FRESH_MS ? 0 : lagMs,
      contactAgeMs,
      abortedTransactions: typeof this.#sealing === 'object' ? [...this.#sealing] : [],
    });
    return { ...status, ...this.#describeState() };
  }

  #describeState(): { readonly state: PartitionState; readonly reason: string | null } {
    const { stop, step, contactMs } = this.copy;
    const reason = this.problem ?? null;
    if (this.#sealing !== undefined)
      return { state: typeof this.#sealing === 'object' ? 'closed' : 'closing', reason };
    if (stop !== undefined) return { state: stop.reason, reason: stop.message };
    if (this.#route !== undefined && 'reason' in this.#route) return this.#route;
    if (reason !== null) return { state: 'stalled', reason };
    return { state: contactMs === undefined || step === 'comparing' ? 'starting' : 'running', reason };
  }

  async #followStart(): Promise<void> {
    const { log, sourceStart } = this.copy;
    this.#isDeleting = true;
    try {
      await log.flush();
      await log.deleteBefore(Math.min(sourceStart, log.durableEndOffset));
    } catch (error) {
      this.fail(describeError(error));
    } finally {
      this.#isDeleting = false;
    }
  }
}
