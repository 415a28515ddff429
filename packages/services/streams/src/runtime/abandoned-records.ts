// Finds the unprocessed records in the repartition topics that the topology lacks. The input offsets have
// passed those records, so only a topology with their topic can still process them.
//
//   at the start           the topics that this deployment removes --> INCOMPATIBLE_CHANGE
//   after each rebalance   the topics that no instance reads       --> streams.records_abandoned
//
// An older instance can write such a topic after the start. It causes a rebalance when it leaves the group.

import type { Consumer } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { StreamsError } from '../streams-error.ts';
import { isInternalTopic } from '../topology/topology.ts';
import { describeTopics, type Environment, listEnds, retry } from './environment.ts';
import type { MetadataTopic } from './metadata-topic.ts';

interface OffsetSources {
  readonly consumer: Pick<Consumer, 'committed'>;
  readonly metadata: MetadataTopic;
}

/**
 * @param topics the repartition topics of the previous topology
 * @throws StreamsError INCOMPATIBLE_CHANGE if this deployment would leave records behind
 */
export async function rejectAbandonedRecords(
  env: Environment,
  metadata: MetadataTopic,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  // The instance has no consumer yet.
  const consumer = { committed: () => env.kafka.admin.groups.committed(env.topology.id, { signal }) };
  const [problem] = await findProblems(env, { consumer, metadata }, topics, signal);
  if (problem !== undefined) throw new StreamsError('INCOMPATIBLE_CHANGE', problem);
}

/** @param topics the topics that no instance reads in the current generation */
export async function reportAbandonedRecords(
  env: Environment,
  sources: OffsetSources,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  for (const reason of await retry(env, signal, () => findProblems(env, sources, topics, signal)))
    env.logger.warn({ event: 'streams.records_abandoned', reason }, 'removed topic has unprocessed records');
}

/** Returns a message for each of `topics` that is a removed repartition topic with unprocessed offsets. */
async function findProblems(
  { kafka, topology }: Environment,
  { consumer, metadata }: OffsetSources,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const { id, internalTopics } = topology;
  const removed = topics.filter((topic) => isInternalTopic(id, topic) && !internalTopics.includes(topic));
  if (removed.length === 0) return [];
  const problems: string[] = [];
  for (const [topic, { partitions }] of await describeTopics(kafka, removed, signal)) {
    const places = Array.from({ length: partitions }, (_, partition) => ({ topic, partition }));
    const committed = await consumer.committed(places, { signal });
    const offsets = new Map(committed.map((each) => [partitionKey(each), each.offset]));
    let lag = 0;
    for (const [index, end] of (await listEnds(kafka, places, signal)).entries()) {
      const place = places[index]!;
      const offset = offsets.get(partitionKey(place)) ?? (await metadata.readOffset(place, signal))?.offset;
      lag += end - (offset ?? 0);
    }
    if (lag > 0)
      problems.push(
        `the topology does not read ${topic}, which has ${lag} unprocessed offsets. To process them, run the ` +
          'previous topology. To discard them, stop every instance and run ' +
          `"moldau groups seek ${id} --topic ${topic} --to latest".`,
      );
  }
  return problems;
}
