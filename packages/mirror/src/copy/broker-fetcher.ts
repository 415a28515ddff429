// Fetches the partitions that one broker of the source leads, like a replica fetcher of Kafka. It sends
// ordinary `read_uncommitted` fetches, which return the stored batches with their transaction markers.
//
//   wait for the rate limit -> fetch -> append -> wait until the previous round is durable -> ...
//
// Invariants:
// - At most two responses are in memory and not yet durable.
// - No fetch starts while the storage engine pauses producers. The mirror would otherwise starve them.
// - An error in one partition delays only that partition.
import {
  FetchSessionHandler,
  freeResponse,
  isSessionError,
  type PartitionToFetch,
} from '@moldau/client/cluster';
import { type CooperativeScheduler, partitionKey, sleep } from '@moldau/primitives';
import { ErrorCode, errorName, isZeroUuid, uuidToString } from '@moldau/protocol';
import { type FetchResponse, newFetchRequest, type PartitionData } from '@moldau/protocol/messages/fetch';
import { MirrorError } from '@moldau/protocol/mirror';
import { concatRecords } from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import { describeError } from '../finding.ts';
import { FETCH, FETCH_BY_NAME_VERSION, type Site } from '../site/site.ts';
import type { PartitionTask } from './partition-task.ts';
import type { RateLimiter } from './rate-limiter.ts';

const MAX_WAIT_MS = 500;
const MAX_RESPONSE_BYTES = 8 * 1024 * 1024;
/** With a round trip of 50 ms, this limits one partition to 80 MB/s. */
const MAX_PARTITION_BYTES = 4 * 1024 * 1024;
const MIN_RESPONSE_BYTES = 1024;
/** How often the fetcher looks for work while no partition can be fetched. */
const POLL_MS = 100;
const BACKPRESSURE_POLL_MS = 5;

export interface FetcherContext {
  readonly source: Site;
  readonly clock: Clock;
  readonly scheduler: CooperativeScheduler;
  readonly limiter: RateLimiter;
  readonly hasBackpressure: () => boolean;
  /** Called when a partition needs new metadata, its offsets or its log, or has stopped. */
  readonly onAttention: () => void;
  readonly onBytes: (bytes: number) => void;
}

interface Requested extends PartitionToFetch {
  readonly task: PartitionTask;
  readonly version: number;
}

export class BrokerFetcher {
  /** The partitions in fetch order. One that has received records moves to the end, so that none starves. */
  readonly tasks = new Set<PartitionTask>();
  readonly #broker: number;
  readonly #context: FetcherContext;
  readonly #session = new FetchSessionHandler();
  readonly #closed = new AbortController();
  /** The names of the requested topics by id. It is rebuilt when a response has an unknown id. */
  #names = new Map<string, string>();

  constructor(broker: number, context: FetcherContext) {
    this.#broker = broker;
    this.#context = context;
  }

  /** Runs until `close` is called. Never rejects. */
  async run(): Promise<void> {
    const { clock, limiter, hasBackpressure, onAttention } = this.#context;
    const { signal } = this.#closed;
    let flushed: Promise<unknown> | undefined;
    while (!signal.aborted) {
      const delayMs = hasBackpressure() ? BACKPRESSURE_POLL_MS : limiter.delayMs(clock.monotonic());
      const requested = delayMs >= 1 ? undefined : this.#collect();
      if (requested === undefined || requested.size === 0) {
        await sleep(clock, requested === undefined ? Math.min(delayMs, MAX_WAIT_MS) : POLL_MS, signal);
        continue;
      }
      try {
        const written = await this.#fetch(requested);
        await flushed;
        flushed = Promise.all(written.map(({ copy }) => copy.log.flush()));
      } catch (error) {
        if (signal.aborted) return;
        this.#session.handleError();
        for (const { task, version } of requested.values())
          if (task.version === version) task.fail(describeError(error));
        onAttention();
      }
    }
  }

  close(): void {
    this.#closed.abort();
  }

  #collect(): Map<string, Requested> {
    const nowMs = this.#context.clock.monotonic();
    const requested = new Map<string, Requested>();
    for (const task of this.tasks) {
      const { source, copy, version } = task;
      if (source?.leader !== this.#broker || !task.isDue(nowMs) || !copy.log.isOpen) continue;
      const next = copy.nextFetch();
      if (next === undefined) continue;
      // Each fetch runs this for every partition, and object spread is much slower.
      requested.set(task.key, {
        task,
        version,
        topic: source.topic,
        topicId: source.topicId,
        partition: source.partition,
        leaderEpoch: source.leaderEpoch,
        offset: next.offset,
        lastFetchedEpoch: next.lastFetchedEpoch,
        maxBytes: MAX_PARTITION_BYTES,
        isEndUnknown: !copy.hasResponse,
      });
    }
    return requested;
  }

  /** Returns the partitions that have received records. */
  async #fetch(requested: ReadonlyMap<string, Requested>): Promise<PartitionTask[]> {
    const { source, clock, limiter, scheduler, onAttention, onBytes } = this.#context;
    const hasIds = requested.values().every(({ topicId }) => !isZeroUuid(topicId));
    const [sentMs, sentAt] = [clock.now(), clock.monotonic()];
    const { message } = await source.cluster.request(
      this.#broker,
      FETCH,
      (version) => {
        const { forgotten, ...session } = this.#session.next(requested, version > FETCH_BY_NAME_VERSION);
        return newFetchRequest({
          ...session,
          forgottenTopicsData: forgotten,
          minBytes: 1,
          maxWaitMs: MAX_WAIT_MS,
          maxBytes: Math.ceil(
            Math.min(MAX_RESPONSE_BYTES, Math.max(MIN_RESPONSE_BYTES, limiter.bytesPerSecond / 4)),
          ),
        });
      },
      {
        signal: this.#closed.signal,
        connectionKey: 'fetch 0',
        brokerWaitMs: MAX_WAIT_MS,
        disconnectOnTimeout: true,
        minVersion: FETCH_BY_NAME_VERSION,
        ...(!hasIds && { maxVersion: FETCH_BY_NAME_VERSION }),
      },
    );
    if (message.errorCode !== ErrorCode.NONE) {
      this.#session.handleError(errorName(message.errorCode));
      // A lost session can mean that the broker has restarted, so the partitions are verified again.
      const hint = isSessionError(message.errorCode) ? 'has lost the fetch session' : 'rejects the fetch';
      throw new MirrorError(message.errorCode, `The source ${hint} (${errorName(message.errorCode)}).`);
    }
    // A broker that enforces a quota omits all partitions, and does not update the session's partitions.
    const isThrottled = message.throttleTimeMs > 0;
    if (isThrottled && message.sessionId === 0) this.#session.handleError();
    else this.#session.handleResponse(message.sessionId);
    const { results, bytes } = this.#indexResults(message, requested);
    limiter.record(bytes, sentAt);
    onBytes(bytes);
    const written: PartitionTask[] = [];
    const nowMs = clock.now();
    await scheduler.forEach(this, requested.values(), ({ task, version }) => {
      const data = results.get(task.key);
      if (task.version !== version || !task.copy.log.isOpen || (data === undefined && isThrottled)) return;
      try {
        task.copy.onFetched(data, sentMs, nowMs, bytes === 0 && !isThrottled);
        task.onFetched();
        if (task.copy.nextFetch() === undefined) onAttention();
      } catch (error) {
        task.fail(describeError(error));
        onAttention();
      }
      if (countBytes(data) === 0) return;
      written.push(task);
      if (this.tasks.delete(task)) this.tasks.add(task);
    });
    // The logs have copied their batches.
    const received = results.values().find((data) => countBytes(data) > 0);
    if (received !== undefined) freeResponse(concatRecords(received.records));
    return written;
  }

  #indexResults(
    { responses }: FetchResponse,
    requested: ReadonlyMap<string, Requested>,
  ): { readonly results: ReadonlyMap<string, PartitionData>; readonly bytes: number } {
    if (responses.some(({ topic, topicId }) => topic === '' && !this.#names.has(uuidToString(topicId))))
      this.#names = new Map(requested.values().map(({ topicId, topic }) => [uuidToString(topicId), topic]));
    const results = new Map<string, PartitionData>();
    let bytes = 0;
    for (const { topic, topicId, partitions } of responses) {
      const name = topic === '' ? (this.#names.get(uuidToString(topicId)) ?? '') : topic;
      for (const data of partitions) {
        results.set(partitionKey({ topic: name, partition: data.partitionIndex }), data);
        bytes += countBytes(data);
      }
    }
    return { results, bytes };
  }
}

const countBytes = (data: PartitionData | undefined): number =>
  data === undefined ? 0 : concatRecords(data.records).length;
