// What all parts of a running instance share, and how they retry.

import type { Kafka, Logger } from '@moldau/client';
import type { CommittedOffset } from '@moldau/client/admin';
import { SupervisedLoop } from '@moldau/client/service';
import type { Clock } from '@moldau/runtime';
import type { Config } from '../config.ts';
import type { LocalState } from '../state/local-state.ts';
import type { CountedBy, Counters } from '../task/counters.ts';
import type { RecordLimits } from '../task/record-limits.ts';
import type { SurveyClock } from '../time/survey-clock.ts';
import type { Topology } from '../topology/topology.ts';

export interface Environment {
  readonly kafka: Kafka;
  readonly clock: Clock;
  readonly config: Config;
  readonly topology: Topology;
  readonly state: LocalState;
  readonly counters: Counters;
  readonly countedBy: CountedBy;
  /** The errors of the operations that are being retried. */
  readonly problems: Map<object, string>;
  /** The limits of the topics that the tasks write, as of the start. */
  readonly topicLimits: Map<string, RecordLimits>;
  /** The `min.compaction.lag.ms` of the compacted CDC topics, as of the start. */
  readonly compactionLags: Map<string, number>;
  readonly surveyClock: SurveyClock;
  readonly logger: Logger;
  /** Makes the instance look for work. */
  wake(): void;
  /** Stops the application. */
  fail(error: unknown): void;
}

export interface TopicInfo {
  readonly id: string | undefined;
  readonly partitions: number;
  readonly leaderEpochs: readonly (number | undefined)[];
}

/** Repeats `work` while it fails with a retriable error. Rejects as soon as `signal` is aborted. */
export async function retry<T>(env: Environment, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  const loop = new SupervisedLoop({
    clock: env.clock,
    random: env.kafka.cluster.random,
    signal,
    retryIf: (error) => (error as { retriable?: unknown } | undefined)?.retriable === true,
    onStalled: (reason) => env.problems.set(work, reason),
  });
  try {
    const result = await loop.retry(work);
    signal.throwIfAborted();
    return result;
  } finally {
    env.problems.delete(work);
  }
}

/** Returns the code of a KafkaError, a StreamsError or a system error. */
export function codeOf(error: unknown): string | undefined {
  const code = (error as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' ? code : undefined;
}

/** Returns the high watermarks of partitions, in their order. They include open transactions. */
export async function listEnds(
  kafka: Kafka,
  partitions: readonly { readonly topic: string; readonly partition: number }[],
  signal: AbortSignal | undefined,
): Promise<number[]> {
  const specs = partitions.map(({ topic, partition }) => ({ topic, partition, at: 'latest' as const }));
  const results = await kafka.admin.offsets.list(specs, { isolation: 'read_uncommitted', signal });
  return results.orThrow().map(({ offset }) => offset);
}

/** Returns no offsets if the application's group does not exist. */
export function readGroupOffsets(
  { kafka, topology }: Environment,
  signal: AbortSignal,
): Promise<readonly CommittedOffset[]> {
  return kafka.admin.groups
    .committed(topology.id, { signal })
    .catch((error: unknown) => (codeOf(error) === 'GROUP_ID_NOT_FOUND' ? [] : Promise.reject(error)));
}

/** Omits the topics that do not exist. */
export async function describeTopics(
  kafka: Kafka,
  names: readonly string[],
  signal: AbortSignal | undefined,
): Promise<Map<string, TopicInfo>> {
  const found = new Map<string, TopicInfo>();
  for (const { item, value, error } of await kafka.admin.topics.describe(names, { signal })) {
    if (error === undefined) {
      const leaderEpochs = value.partitions.map(({ leaderEpoch }) => leaderEpoch);
      found.set(item, { id: value.id, partitions: value.partitions.length, leaderEpochs });
    } else if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
  }
  return found;
}

/** The application runs without this permission, but it then detects some problems late or never. */
export function reportDeniedConfigs({ logger }: Environment, topic: string, error: unknown): void {
  if (codeOf(error) === 'TOPIC_AUTHORIZATION_FAILED')
    logger.warn(
      { event: 'streams.configs_denied', topic },
      'cannot check the limits and the retention of a topic without the describe-configs permission',
    );
}
