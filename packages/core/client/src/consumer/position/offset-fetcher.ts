// Initializes, resets and validates fetch positions, like `OffsetFetcher` in the Java client. Non-fatal
// failures are retried with backoff, and the partition is not fetched meanwhile.
//
//   finding ─────> one OffsetFetch for all partitions; only those with a pending transaction are retried
//   resetting ───> one ListOffsets per leader; each partition proceeds when its leader responds
//   validating ──> per partition, one OffsetForLeaderEpoch after a leader change, and checkPosition()
//
// Validation detects log truncation from the OffsetForLeaderEpoch response (KIP-320):
//
//   consumed     epoch 3 up to offset 50            position 50, epoch 3
//   new leader   epoch 3 ends at 40, then epoch 5   offsets 40 to 49 were removed: truncated to 40
//
// That misses a restored log, which repeats its leader epochs. See log-position.ts for the second check.
//
// Invariants:
// - A response is ignored if the partition's position changed after the request was sent.

import { backoff, fixedJitter, type JitterSource, partitionKey } from '@moldau/primitives';
import {
  newOffsetForLeaderEpochRequest,
  newOffsetForLeaderPartition,
  newOffsetForLeaderTopic,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../../cluster/cluster.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import type { AssignedPartition, ResetCause, StartPoint } from '../assigned-partition.ts';
import type { CommittedOffsetsResult } from '../membership.ts';
import type { GroupStart } from './group-start.ts';
import { type FoundOffset, listOffsetsOnce, type OffsetQuery } from './list-offsets.ts';
import {
  checkPosition,
  committedPosition,
  type LogPosition,
  type PositionCheck,
  topicIdText,
} from './log-position.ts';
import { openLogReader } from './log-reader.ts';

/** The first OffsetForLeaderEpoch version that consumers are allowed to use. */
const MIN_CONSUMER_VERSION = 3;
const CONSUMER_REPLICA_ID = -1;
const API = { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse };

export interface OffsetFetcherOptions {
  /** Returns a partition's reset policy. The policy can change while a lookup is in flight. */
  readonly from: (partition: TopicPartition) => StartPoint | 'error';
  readonly isolation: 'read_committed' | 'read_uncommitted';
  /** Fetches committed offsets. Undefined if the consumer has no group. */
  readonly committed:
    | ((partitions: readonly TopicPartition[], signal: AbortSignal) => Promise<CommittedOffsetsResult>)
    | undefined;
  /** Set if `latest` applies only to a group that has no offset at all. */
  readonly groupStart?: Pick<GroupStart, 'start'> | undefined;
  /** Whether a position after the log end must not move to the log end. */
  readonly neverSkips?: boolean;
}

export interface PositionEvents {
  /** Called after each lookup, even a failed one. These partitions might now have a position. */
  onLookupFinished(partitions: readonly AssignedPartition[]): void;
  /** Called when a partition has its new position after a reset that the application did not ask for. */
  onReset(partition: AssignedPartition, cause: ResetCause): void;
  /** Called on a fatal error. */
  onFatalError(error: KafkaError): void;
}

interface ResetQuery extends OffsetQuery {
  readonly assigned: AssignedPartition;
  /**
   * Where the partition should start. The query's `at` differs from this value during a preliminary lookup of
   * the log start or log end.
   */
  readonly from: StartPoint;
  /** The partition's `positionVersion` when the request was sent. */
  readonly positionVersion: number;
}

export class OffsetFetcher {
  readonly #cluster: Cluster;
  /**
   * One jitter value for all partitions, so that partitions that failed together are retried in one request.
   */
  readonly #jitter: JitterSource;
  readonly #options: OffsetFetcherOptions;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #events: PositionEvents;
  readonly #closing = new AbortController();
  /** Partitions with a request in flight. */
  readonly #inFlight = new Set<AssignedPartition>();
  #wakeScheduled = false;
  #timer: Timer | undefined;

  constructor(
    cluster: Cluster,
    options: OffsetFetcherOptions,
    partitions: ReadonlyMap<string, AssignedPartition>,
    events: PositionEvents,
  ) {
    this.#cluster = cluster;
    this.#jitter = fixedJitter(cluster.random);
    this.#options = options;
    this.#partitions = partitions;
    this.#events = events;
  }

  /** Schedules a check for partitions that need a position. Calls in the same tick are coalesced. */
  wake(): void {
    if (this.#wakeScheduled || this.#closing.signal.aborted) return;
    this.#wakeScheduled = true;
    queueMicrotask(() => {
      this.#wakeScheduled = false;
      this.#updatePositions();
    });
  }

  close(): void {
    this.#closing.abort();
    this.#timer?.cancel();
  }

  #updatePositions(): void {
    if (this.#closing.signal.aborted) return;
    const now = this.#cluster.clock.monotonic();
    const finding: AssignedPartition[] = [];
    const resetting: AssignedPartition[] = [];
    let nextRetryAt = Infinity;
    for (const partition of this.#partitions.values()) {
      const { phase } = partition.state;
      if (phase === 'ready' || partition.closed || this.#inFlight.has(partition)) continue;
      if (partition.retryAt > now) nextRetryAt = Math.min(nextRetryAt, partition.retryAt);
      else if (phase === 'finding') finding.push(partition);
      else if (phase === 'resetting') resetting.push(partition);
      else void this.#run([partition], () => this.#validate(partition));
    }
    if (finding.length > 0) void this.#run(finding, () => this.#fetchCommitted(finding));
    if (resetting.length > 0) void this.#run(resetting, () => this.#reset(resetting));
    this.#timer?.cancel();
    if (nextRetryAt !== Infinity) {
      this.#timer = this.#cluster.clock.setTimer(Math.max(1, nextRetryAt - now), () => this.wake());
    }
  }

  async #run(partitions: readonly AssignedPartition[], work: () => Promise<void>): Promise<void> {
    for (const partition of partitions) this.#inFlight.add(partition);
    try {
      await work();
    } catch (error) {
      if (!this.#closing.signal.aborted) this.#handleFailure(partitions, error);
    } finally {
      for (const partition of partitions) this.#inFlight.delete(partition);
      this.#events.onLookupFinished(partitions);
      this.wake();
    }
  }

  #handleFailure(partitions: readonly AssignedPartition[], failure: unknown): void {
    const error =
      failure instanceof KafkaError
        ? failure
        : clientError('PROTOCOL_ERROR', `could not determine fetch positions: ${String(failure)}`, {
            cause: failure,
          });
    if (error.code === 'CLOSED') return;
    if (error.fatal || error.code === 'INVALID_ARGUMENT' || isAccessError(error)) {
      this.#events.onFatalError(error);
      return;
    }
    const { retryBackoff } = this.#cluster;
    const now = this.#cluster.clock.monotonic();
    for (const partition of partitions) {
      if (partition.state.phase === 'ready') continue;
      partition.backOff(now + backoff(retryBackoff, partition.failures + 1, this.#jitter), error);
    }
  }

  async #fetchCommitted(partitions: readonly AssignedPartition[]): Promise<void> {
    const { committed, groupStart } = this.#options;
    const { signal } = this.#closing;
    const positionVersions = partitions.map(({ positionVersion }) => positionVersion);
    const isUnchanged = (partition: AssignedPartition, index: number): boolean =>
      partition.positionVersion === positionVersions[index] && partition.state.phase === 'finding';
    let response = await committed?.(partitions, signal);
    let starts: ReadonlyMap<string, FoundOffset> | undefined;
    const hasNoOffsets = response?.found.length === 0 && response.pending.length < partitions.length;
    if (groupStart !== undefined && hasNoOffsets && partitions.some(isUnchanged)) {
      starts = await groupStart.start(partitions, signal);
      // Another member may have started the group since the first request.
      if (starts === undefined) response = await committed?.(partitions, signal);
    }
    const byKey = new Map(response?.found.map((offset) => [partitionKey(offset), offset]));
    const pendingKeys = new Set(
      response?.pending.map(({ topic, partition }) => partitionKey({ topic, partition })),
    );
    for (const [index, partition] of partitions.entries()) {
      if (!isUnchanged(partition, index)) continue;
      const found = byKey.get(partition.key);
      if (pendingKeys.has(partition.key)) this.#handleFailure([partition], response?.error);
      else if (found === undefined) {
        if (committed !== undefined)
          partition.resetCause = { reason: 'no-committed-offset', previousOffset: undefined };
        const start = starts?.get(partition.key);
        if (start !== undefined) this.#finishReset(partition, start.offset, start.leaderEpoch);
        else partition.resetTo(groupStart === undefined ? undefined : 'earliest');
      } else {
        partition.startAt(found.offset, found.leaderEpoch, true);
        partition.lastCommit = { ...found, at: -Infinity };
        partition.state = { phase: found.leaderEpoch >= 0 ? 'validating' : 'ready' };
        const stored = committedPosition(found);
        if (stored !== undefined) partition.startAtStored(stored, true);
      }
    }
  }

  async #reset(partitions: readonly AssignedPartition[]): Promise<void> {
    const queries: ResetQuery[] = [];
    for (const partition of partitions) {
      if (partition.state.phase !== 'resetting') continue;
      const { to, outOfRangeOffset, end } = partition.state;
      const from = to ?? this.#options.from(partition);
      if (from === 'error') {
        this.#events.onFatalError(noOffsetError(partition, outOfRangeOffset));
        return;
      }
      const { topic, partition: partitionIndex, positionVersion } = partition;
      // For an out-of-range position, look up the log start first, to learn whether the position is below or
      // above the log. For a timestamp, look up the log end first, as the fallback if no record matches. If
      // the log end were looked up second, records produced between the two lookups would be skipped.
      const firstLookup =
        outOfRangeOffset !== undefined
          ? 'earliest'
          : typeof from === 'object' && end === undefined
            ? 'latest'
            : from;
      queries.push({
        topic,
        partition: partitionIndex,
        at: firstLookup,
        assigned: partition,
        positionVersion,
        from,
      });
    }
    const options = { isolation: this.#options.isolation, signal: this.#closing.signal };
    const errors = await listOffsetsOnce(this.#cluster, queries, options, (found) => {
      for (const query of queries) {
        const response = found.get(query.assigned.key);
        if (response === undefined) continue;
        this.#applyReset(query, response);
        this.#inFlight.delete(query.assigned);
      }
      this.#events.onLookupFinished(partitions);
      this.wake();
    });
    for (const { assigned: partition, positionVersion } of queries) {
      const error = errors.get(partition.key);
      if (error !== undefined && partition.positionVersion === positionVersion)
        this.#handleFailure([partition], error);
    }
  }

  #applyReset(
    { assigned: partition, positionVersion, at, from }: ResetQuery,
    { offset, leaderEpoch }: FoundOffset,
  ): void {
    if (partition.positionVersion !== positionVersion || partition.state.phase !== 'resetting') return;
    const { to, outOfRangeOffset, end } = partition.state;
    // The reset policy changed because the topic was recreated. Repeat the lookup.
    if (from !== (to ?? this.#options.from(partition))) return;
    const target =
      outOfRangeOffset === undefined
        ? 'earliest'
        : chooseOutOfRangeReset(outOfRangeOffset, offset, from, this.#options.neverSkips);
    if (offset < 0 && typeof at !== 'object') {
      const { topic, partition: partitionIndex } = partition;
      const reason = `ListOffsets returned the invalid offset ${offset}`;
      const details = { topic, partition: partitionIndex, retriable: true };
      this.#handleFailure([partition], clientError('PROTOCOL_ERROR', reason, details));
    } else if (target !== 'earliest') {
      partition.resetTo(target);
    } else if (at !== from && outOfRangeOffset === undefined) {
      partition.state = { phase: 'resetting', to, end: offset };
    } else if (offset < 0) {
      // No record has a timestamp at or after the requested time.
      this.#finishReset(partition, end!, -1);
    } else this.#finishReset(partition, offset, leaderEpoch);
  }

  #finishReset(partition: AssignedPartition, offset: number, leaderEpoch: number): void {
    const { resetCause } = partition;
    partition.resetCause = undefined;
    partition.startAt(offset, leaderEpoch, false);
    partition.state = { phase: 'ready' };
    if (resetCause !== undefined) this.#events.onReset(partition, resetCause);
  }

  async #validate(partition: AssignedPartition): Promise<void> {
    const { positionVersion, fetchOffset, offsetEpoch } = partition;
    const info = this.#cluster.image.topics.get(partition.topic)?.partitions[partition.partition];
    if (info === undefined || info.leader < 0) {
      await this.#cluster.topics([partition.topic], { signal: this.#closing.signal });
      if (this.#cluster.image.topics.get(partition.topic) === undefined) return;
      const known = this.#cluster.image.topics.get(partition.topic)?.partitions[partition.partition];
      if (known === undefined || known.leader < 0) {
        throw clientError('CONNECTION_FAILED', 'the partition has no leader', {
          topic: partition.topic,
          partition: partition.partition,
          retriable: true,
        });
      }
      return this.#validate(partition);
    }
    const query = {
      topic: partition.topic,
      partition: partition.partition,
      leaderEpoch: info.leaderEpoch,
      offsetEpoch,
    };
    const { signal } = this.#closing;
    const isOutdated = (): boolean =>
      partition.positionVersion !== positionVersion || partition.state.phase !== 'validating';
    const hasNewEpoch =
      offsetEpoch >= 0 && info.leaderEpoch >= 0 && info.leaderEpoch !== partition.leaderEpoch;
    const end = hasNewEpoch ? await fetchEpochEnd(this.#cluster, info.leader, query, signal) : undefined;
    if (isOutdated()) return;
    if (end instanceof KafkaError) {
      void this.#cluster.refreshMetadata().catch(() => {});
      throw end;
    }
    const position = { ...partition.history, offset: fetchOffset };
    const check: PositionCheck =
      position.marks.length === 0
        ? { outcome: 'intact', position }
        : await checkPosition(openLogReader(this.#cluster, partition, { signal }), position);
    if (isOutdated()) return;
    partition.validations++;
    partition.storedTopicId = undefined;
    partition.marks = check.position.marks;
    const result = end === undefined ? undefined : detectTruncation(fetchOffset, offsetEpoch, end);
    if (check.outcome === 'rewound')
      this.#handleTruncation(partition, check.position.offset, partition.marks.at(-1)!.leaderEpoch);
    else if (result?.kind === 'truncated') this.#handleTruncation(partition, result.offset, result.epoch);
    else if (check.outcome === 'replaced') this.#handleReplacement(partition, position, check.position);
    else {
      partition.leaderEpoch = info.leaderEpoch;
      partition.clearError();
      // If the leader changed again, validate against the new one too.
      if (this.#leaderEpoch(partition) <= info.leaderEpoch) partition.state = { phase: 'ready' };
    }
  }

  /**
   * Handles a log that has none of the batches that were read. A consumer that did not start at the beginning
   * continues at the time of its first batch, because the new records were written after that.
   */
  #handleReplacement(partition: AssignedPartition, lost: LogPosition, start: LogPosition): void {
    const from = this.#options.from(partition);
    const time = lost.marks[0]!.maxTimestamp;
    const isSameTopic = lost.topicId === topicIdText(partition.topicId);
    const isTimeUsable = time >= 0 && time <= this.#cluster.clock.now();
    if (from === 'earliest' || from === 'error' || !isSameTopic || !isTimeUsable)
      return this.#handleTruncation(partition, start.offset, -1);
    partition.resetCause = { reason: 'log-truncated', previousOffset: partition.position };
    partition.resetTo({ time });
  }

  #leaderEpoch({ topic, partition }: AssignedPartition): number {
    return this.#cluster.image.topics.get(topic)?.partitions[partition]?.leaderEpoch ?? -1;
  }

  #handleTruncation(partition: AssignedPartition, offset: number, epoch: number): void {
    if (this.#options.from(partition) !== 'error') {
      // Discard the truncated records and continue with the new log.
      const previousOffset = partition.position;
      partition.truncateTo(offset, epoch);
      partition.state = { phase: 'ready' };
      if (partition.position < previousOffset)
        this.#events.onReset(partition, { reason: 'log-truncated', previousOffset });
      return;
    }
    this.#events.onFatalError(
      clientError(
        'LOG_TRUNCATED',
        `the log was truncated to offset ${offset}, which removed records that were already read`,
        {
          topic: partition.topic,
          partition: partition.partition,
          offset: partition.fetchOffset,
          fatal: true,
          hint:
            'The brokers lost data, probably in an unclean leader election. Choose where to resume, then ' +
            'seek to that offset or commit it.',
        },
      ),
    );
  }
}

interface EpochQuery {
  readonly topic: string;
  readonly partition: number;
  /** The current leader epoch according to the client's metadata. */
  readonly leaderEpoch: number;
  /** Leader epoch of the last record before the position. */
  readonly offsetEpoch: number;
}

/** The end of a leader epoch. `endOffset` is -1 if the leader does not know the epoch. */
export interface EpochEnd {
  readonly leaderEpoch: number;
  readonly endOffset: number;
}

/**
 * Returns the epoch's end offset or the partition's error. Returns undefined if the broker does not support
 * the request.
 *
 * @throws KafkaError if the request fails
 */
async function fetchEpochEnd(
  cluster: Cluster,
  leader: number,
  query: EpochQuery,
  signal: AbortSignal,
): Promise<EpochEnd | KafkaError | undefined> {
  const partition = newOffsetForLeaderPartition({
    partition: query.partition,
    currentLeaderEpoch: query.leaderEpoch,
    leaderEpoch: query.offsetEpoch,
  });
  const request = newOffsetForLeaderEpochRequest({
    replicaId: CONSUMER_REPLICA_ID,
    topics: [newOffsetForLeaderTopic({ topic: query.topic, partitions: [partition] })],
  });
  try {
    const { message } = await cluster.request(leader, API, request, {
      signal,
      minVersion: MIN_CONSUMER_VERSION,
    });
    const response = message.topics[0]?.partitions[0];
    if (response === undefined) return undefined;
    if (response.errorCode !== 0) {
      return brokerError(response.errorCode, {
        topic: query.topic,
        partition: query.partition,
        broker: String(leader),
      });
    }
    return { leaderEpoch: response.leaderEpoch, endOffset: response.endOffset };
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return undefined;
    throw error;
  }
}

/**
 * Chooses where to resume after OFFSET_OUT_OF_RANGE. Other Kafka clients always apply the reset policy, so
 * with `latest` they skip all remaining records. If the position is below the log start, this client resumes
 * at the log start instead. Each column is a reset policy (`from`):
 *
 *   position            │ earliest     latest, time     error
 *   below the log start │ log start    log start        the consumer fails
 *   above the log end   │ log start    log end          the consumer fails
 *
 * A position above the log end means that the broker lost data. `earliest` then rereads everything. With
 * `neverSkips`, so does `latest`, and a time rereads the records from that time.
 */
export function chooseOutOfRangeReset(
  position: number,
  logStart: number,
  from: StartPoint,
  neverSkips = false,
): StartPoint {
  if (from === 'earliest' || position < logStart) return 'earliest';
  if (!neverSkips) return 'latest';
  return from === 'latest' ? 'earliest' : from;
}

/**
 * `keep`: the position is valid. `truncated`: records from `offset` onward were removed. `unknown`: the
 * leader does not know the epoch.
 */
export type TruncationResult =
  | { readonly kind: 'keep' }
  | { readonly kind: 'truncated'; readonly offset: number; readonly epoch: number }
  | { readonly kind: 'unknown' };

/** Detects log truncation from an OffsetForLeaderEpoch response (KIP-320). */
export function detectTruncation(position: number, offsetEpoch: number, end: EpochEnd): TruncationResult {
  if (end.endOffset < 0 || end.leaderEpoch < 0) return { kind: 'unknown' };
  if (end.endOffset < position || end.leaderEpoch < offsetEpoch) {
    return { kind: 'truncated', offset: Math.min(end.endOffset, position), epoch: end.leaderEpoch };
  }
  return { kind: 'keep' };
}

/** Whether this is an authorization, authentication or TLS error that a retry cannot fix. */
function isAccessError({ code, errorCode, retriable }: KafkaError): boolean {
  if (retriable) return false;
  return ACCESS_ERRORS.has(code) || (errorCode !== undefined && code.endsWith('AUTHORIZATION_FAILED'));
}

const ACCESS_ERRORS: ReadonlySet<string> = new Set([
  'SASL_AUTHENTICATION_FAILED',
  'UNSUPPORTED_SASL_MECHANISM',
  'ILLEGAL_SASL_STATE',
  'CONNECTION_FAILED',
]);

function noOffsetError(partition: AssignedPartition, outOfRangeOffset: number | undefined): KafkaError {
  const details = { topic: partition.topic, partition: partition.partition, fatal: true };
  if (outOfRangeOffset === undefined) {
    return clientError('NO_COMMITTED_OFFSET', 'the group has no committed offset and `from` is `error`', {
      ...details,
      hint: "Commit an offset for the group first, or set `from` to `'earliest'` or `'latest'`.",
    });
  }
  return new KafkaError('OFFSET_OUT_OF_RANGE', {
    ...details,
    message: 'the offset is out of range and `from` is `error`',
    offset: outOfRangeOffset,
    hint:
      'Records were deleted before they were read, or the log was truncated. Choose where to resume ' +
      'and commit that offset.',
  });
}
