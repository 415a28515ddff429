// Fills a single broker with topics, records and groups, for tests of behaviour at scale.
//
//   topic-0 ... topic-999       50 partitions each; every tenth topic has 10 records per partition
//   group-0 ... group-14999     group N has committed offsets in 10 partitions of topic N % 1000
//
// The groups have no members. Together they cover every partition. In a topic with records, group N has
// consumed N % 7 records of each partition.
import { buildBatch } from '@moldau/protocol/records';
import { WireClient } from '../../test/harness/wire-client.ts';
import {
  checkErrors,
  commitOffsets,
  createTopics as sendCreateTopics,
  produceBatch,
  waitForCoordinator,
} from '../../test/harness/requests.ts';

export interface Population {
  readonly topics: number;
  /** A multiple of 10. */
  readonly partitionsPerTopic: number;
  readonly groups: number;
}

export const FULL_POPULATION: Population = { topics: 1_000, partitionsPerTopic: 50, groups: 15_000 };
const PARTITIONS_PER_GROUP = 10;
const RECORDS_PER_PARTITION = 10;
/** A partition with records costs several files, so only every tenth topic gets any. */
const FILLED_TOPIC_INTERVAL = 10;
const TOPICS_PER_REQUEST = 100;
const COMMITS_IN_FLIGHT = 200;

export const range = (length: number, from = 0): number[] => Array.from({ length }, (_, i) => from + i);

/**
 * Populates the empty broker that listens on `port` of 127.0.0.1 without authentication.
 * @throws Error if the broker rejects a request
 */
export async function populate(port: number, population = FULL_POPULATION): Promise<void> {
  using client = await WireClient.open(port);
  await createNumberedTopics(client, population.topics, population.partitionsPerTopic);
  const values = range(RECORDS_PER_PARTITION).map((i) => Buffer.from(`record-${i}`));
  for (let topic = 0; topic < population.topics; topic += FILLED_TOPIC_INTERVAL)
    await produce(client, `topic-${topic}`, range(population.partitionsPerTopic), values);
  await waitForCoordinator(client, 'group', 'group-0');
  for (let from = 0; from < population.groups; from += COMMITS_IN_FLIGHT) {
    const groups = range(Math.min(COMMITS_IN_FLIGHT, population.groups - from), from);
    await Promise.all(groups.map((group) => commit(client, population, group)));
  }
}

export async function createTopics(client: WireClient, names: readonly string[], numPartitions: number) {
  checkErrors('CreateTopics', await sendCreateTopics(client, names, numPartitions));
}

/** Creates `topic-0`, `topic-1` and so on, and returns their names. */
export async function createNumberedTopics(
  client: WireClient,
  count: number,
  partitions: number,
): Promise<string[]> {
  const names = range(count).map((index) => `topic-${index}`);
  for (let from = 0; from < count; from += TOPICS_PER_REQUEST)
    await createTopics(client, names.slice(from, from + TOPICS_PER_REQUEST), partitions);
  return names;
}

/** Appends one batch of `values` to each of the partitions. */
export async function produce(
  client: WireClient,
  name: string,
  partitions: readonly number[],
  values: readonly Uint8Array[],
): Promise<void> {
  const records = buildBatch({
    records: values.map((value) => ({ timestamp: Date.now(), key: null, value })),
  });
  checkErrors('Produce', await produceBatch(client, name, partitions, records));
}

/** Returns a group's topic, and the offset that it commits and the lag that it has in each partition. */
function describeGroup({ topics }: Population, group: number) {
  const topic = group % topics;
  const records = topic % FILLED_TOPIC_INTERVAL === 0 ? RECORDS_PER_PARTITION : 0;
  const offset = Math.min(records, group % 7);
  return { topic: `topic-${topic}`, offset, lag: records - offset };
}

/** Returns the sum of the lag of all groups. */
export const totalLag = (population: Population): number =>
  range(population.groups).reduce(
    (sum, i) => sum + describeGroup(population, i).lag * PARTITIONS_PER_GROUP,
    0,
  );

async function commit(client: WireClient, population: Population, group: number): Promise<void> {
  const { topic, offset } = describeGroup(population, group);
  const first =
    (Math.floor(group / population.topics) * PARTITIONS_PER_GROUP) % population.partitionsPerTopic;
  const offsets = range(PARTITIONS_PER_GROUP, first).map((partition) => [partition, offset] as const);
  checkErrors('OffsetCommit', await commitOffsets(client, `group-${group}`, topic, offsets));
}
