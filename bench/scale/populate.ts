// Fills a single broker with topics, records and groups, for tests of behaviour at scale.
//
//   topic-0 ... topic-999       50 partitions each; every tenth topic has 10 records per partition
//   group-0 ... group-14999     group N has committed offsets in 10 partitions of topic N % 1000
//
// The groups have no members. Together they cover every partition. In a topic with records, group N has
// consumed N % 7 records of each partition.
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { buildBatch } from '@moldau/protocol/records';
import { pollUntil } from '../../test/harness/wait.ts';
import { WireClient } from '../../test/harness/wire-client.ts';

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
/** The last versions that identify a topic by name. */
const PRODUCE_VERSION = 12;
const OFFSET_COMMIT_VERSION = 9;

const range = (length: number, from = 0): number[] => Array.from({ length }, (_, i) => from + i);

/**
 * Populates the empty broker that listens on `port` of 127.0.0.1 without authentication.
 * @throws Error if the broker rejects a request
 */
export async function populate(port: number, population = FULL_POPULATION): Promise<void> {
  const client = await WireClient.open(port);
  try {
    for (let from = 0; from < population.topics; from += TOPICS_PER_REQUEST) {
      const names = range(Math.min(TOPICS_PER_REQUEST, population.topics - from), from).map(
        (i) => `topic-${i}`,
      );
      await createTopics(client, names, population.partitionsPerTopic);
    }
    const values = range(RECORDS_PER_PARTITION).map((i) => Buffer.from(`record-${i}`));
    for (let topic = 0; topic < population.topics; topic += FILLED_TOPIC_INTERVAL)
      await produce(client, `topic-${topic}`, range(population.partitionsPerTopic), values);
    const find = newFindCoordinatorRequest({ coordinatorKeys: ['group-0'] });
    await pollUntil(
      'the group coordinator',
      () => client.request(findCoordinatorRequest, findCoordinatorResponse, find),
      ({ coordinators }) => coordinators[0]?.errorCode === ErrorCode.NONE,
    );
    for (let from = 0; from < population.groups; from += COMMITS_IN_FLIGHT) {
      const groups = range(Math.min(COMMITS_IN_FLIGHT, population.groups - from), from);
      await Promise.all(groups.map((group) => commit(client, population, group)));
    }
  } finally {
    client.close();
  }
}

export async function createTopics(client: WireClient, names: readonly string[], numPartitions: number) {
  const topics = names.map((name) => newCreatableTopic({ name, numPartitions, replicationFactor: 1 }));
  const message = newCreateTopicsRequest({ topics, timeoutMs: 60_000 });
  checkErrors(
    'CreateTopics',
    (await client.request(createTopicsRequest, createTopicsResponse, message)).topics,
  );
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
  const topicData = [
    newTopicProduceData({ name, partitionData: partitions.map((index) => ({ index, records })) }),
  ];
  const message = newProduceRequest({ acks: -1, timeoutMs: 60_000, topicData });
  const { responses } = await client.request(produceRequest, produceResponse, message, PRODUCE_VERSION);
  checkErrors('Produce', responses[0]!.partitionResponses);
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
  const { topic: name, offset: committedOffset } = describeGroup(population, group);
  const first =
    (Math.floor(group / population.topics) * PARTITIONS_PER_GROUP) % population.partitionsPerTopic;
  const partitions = range(PARTITIONS_PER_GROUP, first).map((partitionIndex) =>
    newOffsetCommitRequestPartition({ partitionIndex, committedOffset }),
  );
  const message = newOffsetCommitRequest({
    groupId: `group-${group}`,
    topics: [newOffsetCommitRequestTopic({ name, partitions })],
  });
  const { topics } = await client.request(
    offsetCommitRequest,
    offsetCommitResponse,
    message,
    OFFSET_COMMIT_VERSION,
  );
  checkErrors('OffsetCommit', topics[0]!.partitions);
}

function checkErrors(api: string, results: readonly { readonly errorCode: number }[]): void {
  const failed = results.find(({ errorCode }) => errorCode !== ErrorCode.NONE);
  if (failed !== undefined) throw new Error(`${api} failed with ${errorName(failed.errorCode)}`);
}
