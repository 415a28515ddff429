// Sends the markers of prepared transactions to the partition leaders (WriteTxnMarkers), and retries until
// each marker is durable.
//
//   send --> find leader --> per-broker queue --one request at a time--> durable --> all done: onWritten()
//              ^  |                                  |
//              |  | no leader                        | error or no response
//              +--+------- retry with backoff <------+
//
// While a request is in flight, markers for the same broker are batched into the next one. A thousand
// transactions per second therefore need only a few requests.
//
// Invariants:
// - A marker is considered written only if the partition leader confirms it or the durable metadata shows
//   that the topic is deleted. A missing leader, an unreachable broker or a broker that does not know the
//   partition yet all cause a retry (KAFKA-20734).
// - Retries are unlimited. They stop only when the markers are written or the coordinator moves to another
//   broker.
// - A request has at most one entry per producer ID, because responses are matched by producer ID.
import assert from 'node:assert/strict';
import { backoff, PriorityQueue } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import type {
  WritableTxnMarker,
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import type { Clock, Random } from '@moldau/runtime';
import { EarliestTimer } from '../runtime/earliest-timer.ts';
import type { TransactionMetadata } from './transaction-metadata.ts';

/** Maximum number of partitions in one request. The remaining transactions wait for the next request. */
const MAX_PARTITIONS_PER_REQUEST = 10_000;
const RETRY_BACKOFF = { initial: 20, max: 1_000 };
/** The number of failed attempts to write a marker between two calls of `onDelay`. */
const ATTEMPTS_PER_WARNING = 30;

/** The result of a partition leader lookup. */
export type MarkerLeader =
  | { readonly kind: 'leader'; readonly brokerId: number }
  /** The partition currently has no leader. */
  | { readonly kind: 'none' }
  /** The topic is deleted or does not have the partition. */
  | { readonly kind: 'gone' };

export interface MarkerSenderOptions {
  readonly clock: Clock;
  readonly random: Random;
  findLeader(topic: string, partition: number, producerId: number): MarkerLeader;
  /** Sends the request to a broker, which may be this one. Rejects if there is no response. */
  writeTxnMarkers(brokerId: number, request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse>;
  /** Called when a marker is still not written after many attempts. */
  readonly onDelay: (delay: MarkerDelay) => void;
}

export interface MarkerDelay {
  readonly transactionalId: string;
  readonly topic: string;
  readonly partition: number;
  readonly attempts: number;
  /** The error of the last attempt. */
  readonly reason: string;
}

export interface MarkersToSend {
  /** Identifies the coordinator shard that sends the markers. Pass the same object to `cancel`. */
  readonly owner: object;
  /** The transaction in its prepared state. */
  readonly transaction: TransactionMetadata;
  readonly coordinatorEpoch: number;
  /** Called once, when every marker is durable. */
  readonly onWritten: () => void;
}

interface Job extends MarkersToSend {
  /** The number of partitions whose marker is not yet durable. */
  remaining: number;
  cancelled: boolean;
}

/** The markers of one transaction that are sent or retried together. */
interface MarkerBatch {
  readonly job: Job;
  readonly partitions: readonly TopicPartition[];
  readonly attempts: number;
}

interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

interface BrokerQueue {
  waiting: MarkerBatch[];
  inFlight: boolean;
}

export class MarkerSender {
  readonly #options: MarkerSenderOptions;
  readonly #jobs = new Map<object, Set<Job>>();
  readonly #queues = new Map<number, BrokerQueue>();
  readonly #retries = new PriorityQueue<MarkerBatch>();
  readonly #timer: EarliestTimer;
  #closed = false;

  constructor(options: MarkerSenderOptions) {
    this.#options = options;
    this.#timer = new EarliestTimer(options.clock, () => this.#retry());
  }

  /** The number of transactions with unwritten markers. */
  get pending(): number {
    let pending = 0;
    for (const jobs of this.#jobs.values()) pending += jobs.size;
    return pending;
  }

  send(markers: MarkersToSend): void {
    if (this.#closed) return;
    const partitions: TopicPartition[] = [];
    for (const [topic, numbers] of markers.transaction.partitions)
      for (const partition of numbers) partitions.push({ topic, partition });
    const job: Job = { ...markers, remaining: partitions.length, cancelled: false };
    const jobs = this.#jobs.get(job.owner);
    if (jobs === undefined) this.#jobs.set(job.owner, new Set([job]));
    else jobs.add(job);
    if (partitions.length === 0) this.#complete(job);
    else this.#route({ job, partitions, attempts: 0 });
  }

  /** Abandons the markers of a coordinator shard that has been unloaded. */
  cancel(owner: object): void {
    for (const job of this.#jobs.get(owner) ?? []) job.cancelled = true;
    this.#jobs.delete(owner);
  }

  close(): void {
    this.#closed = true;
    for (const owner of this.#jobs.keys()) this.cancel(owner);
    this.#timer.cancel();
  }

  /** Queues each marker for the current leader of its partition. */
  #route({ job, partitions, attempts }: MarkerBatch): void {
    const byBroker = new Map<number, TopicPartition[]>();
    const leaderless: TopicPartition[] = [];
    let deleted = 0;
    for (const topicPartition of partitions) {
      const leader = this.#options.findLeader(
        topicPartition.topic,
        topicPartition.partition,
        job.transaction.producerId,
      );
      if (leader.kind === 'gone') deleted++;
      else if (leader.kind === 'none') leaderless.push(topicPartition);
      else {
        const group = byBroker.get(leader.brokerId);
        if (group === undefined) byBroker.set(leader.brokerId, [topicPartition]);
        else group.push(topicPartition);
      }
    }
    if (leaderless.length > 0)
      this.#scheduleRetry({ job, partitions: leaderless, attempts }, 'the partition has no leader');
    for (const [brokerId, group] of byBroker) {
      this.#getQueue(brokerId).waiting.push({ job, partitions: group, attempts });
      this.#flush(brokerId);
    }
    this.#markWritten(job, deleted);
  }

  #getQueue(brokerId: number): BrokerQueue {
    let queue = this.#queues.get(brokerId);
    if (queue === undefined) this.#queues.set(brokerId, (queue = { waiting: [], inFlight: false }));
    return queue;
  }

  /** Sends the broker's queued markers, unless a request is in flight. */
  #flush(brokerId: number): void {
    const queue = this.#getQueue(brokerId);
    if (queue.inFlight || this.#closed) return;
    const batches = takeBatches(queue);
    if (batches.length === 0) {
      this.#queues.delete(brokerId);
      return;
    }
    queue.inFlight = true;
    this.#options.writeTxnMarkers(brokerId, buildRequest(batches)).then(
      (response) => this.#onResponse(brokerId, queue, batches, response),
      (error: unknown) => {
        for (const batch of batches) this.#scheduleRetry(batch, String(error));
        this.#next(brokerId, queue);
      },
    );
  }

  #next(brokerId: number, queue: BrokerQueue): void {
    queue.inFlight = false;
    this.#flush(brokerId);
  }

  #onResponse(
    brokerId: number,
    queue: BrokerQueue,
    batches: readonly MarkerBatch[],
    { markers }: WriteTxnMarkersResponse,
  ): void {
    const results = new Map(markers.map(({ producerId, topics }) => [producerId, topics]));
    for (const { job, partitions, attempts } of batches) {
      const codes = new Map<string, Map<number, number>>();
      for (const topic of results.get(job.transaction.producerId) ?? [])
        codes.set(
          topic.name,
          new Map(topic.partitions.map(({ partitionIndex, errorCode }) => [partitionIndex, errorCode])),
        );
      const failed: TopicPartition[] = [];
      let reason = 'the response has no result for the partition';
      for (const topicPartition of partitions) {
        const code = codes.get(topicPartition.topic)?.get(topicPartition.partition);
        if (code !== undefined && needsNoRetry(code)) continue;
        failed.push(topicPartition);
        if (code !== undefined) reason = errorName(code);
      }
      if (failed.length > 0) this.#scheduleRetry({ job, partitions: failed, attempts }, reason);
      this.#markWritten(job, partitions.length - failed.length);
    }
    this.#next(brokerId, queue);
  }

  #markWritten(job: Job, partitions: number): void {
    if (partitions === 0) return;
    job.remaining -= partitions;
    assert(job.remaining >= 0, 'a marker was counted twice');
    if (job.remaining === 0) this.#complete(job);
  }

  #complete(job: Job): void {
    if (job.cancelled) return;
    const jobs = this.#jobs.get(job.owner);
    jobs?.delete(job);
    if (jobs?.size === 0) this.#jobs.delete(job.owner);
    job.onWritten();
  }

  #scheduleRetry({ job, partitions, attempts: before }: MarkerBatch, reason: string): void {
    const [first] = partitions;
    if (job.cancelled || this.#closed || first === undefined) return;
    const { clock, random, onDelay } = this.#options;
    const attempts = before + 1;
    const { transactionalId } = job.transaction;
    if (attempts % ATTEMPTS_PER_WARNING === 0) onDelay({ transactionalId, ...first, attempts, reason });
    const delayMs = backoff(RETRY_BACKOFF, attempts, random);
    this.#retries.set({ job, partitions, attempts }, clock.monotonic() + Math.round(delayMs));
    this.#scheduleTimer();
  }

  #scheduleTimer(): void {
    this.#timer.setTo(this.#retries.peek()?.priority ?? Infinity);
  }

  #retry(): void {
    const now = this.#options.clock.monotonic();
    for (;;) {
      const earliest = this.#retries.peek();
      if (earliest === undefined || earliest.priority > now) break;
      this.#retries.delete(earliest.key);
      if (!earliest.key.job.cancelled) this.#route(earliest.key);
    }
    this.#scheduleTimer();
  }
}

/**
 * Whether the marker needs no retry. INVALID_PRODUCER_EPOCH counts as success, because it means that the
 * partition has seen a later producer epoch, so the transaction is no longer open there.
 */
const needsNoRetry = (code: number): boolean =>
  code === ErrorCode.NONE || code === ErrorCode.INVALID_PRODUCER_EPOCH;

/**
 * Dequeues as many batches as fit in one request. The first batch is taken even if it exceeds the size limit.
 * Batches of cancelled jobs are dropped.
 *
 * After a coordinator change, two queued transactions can have the same producer ID. The later one then waits
 * for the next request.
 */
function takeBatches(queue: BrokerQueue): MarkerBatch[] {
  const taken: MarkerBatch[] = [];
  const deferred: MarkerBatch[] = [];
  const jobs = new Map<number, Job>();
  let partitions = 0;
  for (const batch of queue.waiting) {
    if (batch.job.cancelled) continue;
    const { producerId } = batch.job.transaction;
    const fits = taken.length === 0 || partitions + batch.partitions.length <= MAX_PARTITIONS_PER_REQUEST;
    if (!fits || (jobs.get(producerId) ?? batch.job) !== batch.job) {
      deferred.push(batch);
      continue;
    }
    jobs.set(producerId, batch.job);
    partitions += batch.partitions.length;
    taken.push(batch);
  }
  queue.waiting = deferred;
  return taken;
}

function buildRequest(batches: readonly MarkerBatch[]): WriteTxnMarkersRequest {
  const markers = [...Map.groupBy(batches, ({ job }) => job)].map(([job, group]): WritableTxnMarker => {
    const topics = Map.groupBy(
      group.flatMap(({ partitions }) => partitions),
      ({ topic }) => topic,
    );
    return {
      producerId: job.transaction.producerId,
      producerEpoch: job.transaction.producerEpoch,
      transactionResult: job.transaction.status === 'PrepareCommit',
      coordinatorEpoch: job.coordinatorEpoch,
      transactionVersion: job.transaction.clientTransactionVersion,
      topics: [...topics].map(([name, partitions]) => ({
        name,
        partitionIndexes: partitions.map(({ partition }) => partition),
      })),
    };
  });
  return { markers };
}
