// The group and offset methods of the KafkaJS admin.

import type { Kafka as Client } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { asKafkaJSError, throwIfUnreachable } from '../error-mapping.ts';
import { KafkaJSDeleteGroupsError, KafkaJSNonRetriableError, type KafkaJSProtocolError } from '../errors.ts';
import { describeGroup } from '../group-description.ts';
import { EARLIEST_OFFSET, groupByTopic, LATEST_OFFSET, parseOffset } from '../offsets.ts';
import type { Admin, DeleteGroupsResult, FetchOffsetsPartition, SeekEntry } from './api.ts';

/** Returns the start and end offsets of a topic's partitions. */
export async function fetchTopicOffsets(
  client: Client,
  topic: string,
): Promise<(SeekEntry & { high: string; low: string })[]> {
  const partitions = await listPartitions(client, topic);
  const [low, high] = await Promise.all([
    listOffsets(client, topic, partitions, 'earliest'),
    listOffsets(client, topic, partitions, 'latest'),
  ]);
  return partitions.map((partition, index) => ({
    partition,
    offset: String(high[index]),
    high: String(high[index]),
    low: String(low[index]),
  }));
}

/**
 * Returns, for each partition, the offset of the first record whose timestamp is at or after `timestamp`.
 * Returns the partition's end offset if there is no such record, or if `timestamp` is undefined.
 */
export async function fetchTopicOffsetsByTimestamp(
  client: Client,
  topic: string,
  timestamp: number | undefined,
): Promise<SeekEntry[]> {
  const partitions = await listPartitions(client, topic);
  const high = await listOffsets(client, topic, partitions, 'latest');
  const found =
    timestamp === undefined || timestamp === null
      ? high
      : await listOffsets(client, topic, partitions, { time: timestamp });
  return partitions.map((partition, index) => ({
    partition,
    offset: String(found[index]! >= 0 ? found[index] : high[index]),
  }));
}

export async function fetchOffsets(
  client: Client,
  { groupId, topics = [], resolveOffsets = false }: Parameters<Admin['fetchOffsets']>[0],
): Promise<{ topic: string; partitions: FetchOffsetsPartition[] }[]> {
  checkGroup(groupId);
  if (!Array.isArray(topics)) throw new KafkaJSNonRetriableError('Expected topics array to be set');
  const committed = await client.admin.groups.committed(groupId);
  const committedByPartition = new Map(committed.map((entry) => [partitionKey(entry), entry]));
  const requested =
    topics.length === 0
      ? committed.map(({ topic, partition }) => ({ topic, partition }))
      : (
          await Promise.all(
            topics.map(async (topic) =>
              (await listPartitions(client, topic)).map((partition) => ({ topic, partition })),
            ),
          )
        ).flat();
  const result = groupByTopic(requested, ({ topic, partition }) => {
    const entry = committedByPartition.get(partitionKey({ topic, partition }));
    const metadata = entry === undefined || entry.metadata === '' ? null : entry.metadata;
    return { partition, offset: String(entry?.offset ?? LATEST_OFFSET), metadata };
  });
  if (!resolveOffsets) return result;
  return Promise.all(result.map((topicOffsets) => resolveAndCommit(client, groupId, topicOffsets)));
}

/**
 * Replaces the placeholder offsets -1 (latest, or no committed offset) and -2 (earliest) with the partition's
 * actual offsets, and commits them.
 */
async function resolveAndCommit(
  client: Client,
  groupId: string,
  { topic, partitions }: { topic: string; partitions: FetchOffsetsPartition[] },
): Promise<{ topic: string; partitions: FetchOffsetsPartition[] }> {
  const rangeByPartition = new Map(
    (await fetchTopicOffsets(client, topic)).map((entry) => [entry.partition, entry]),
  );
  const resolved = partitions.map((entry) => {
    const range = rangeByPartition.get(entry.partition);
    if (range === undefined || Number(entry.offset) >= 0) return entry;
    return { ...entry, offset: Number(entry.offset) === EARLIEST_OFFSET ? range.low : range.high };
  });
  await setOffsets(client, { groupId, topic, partitions: resolved });
  return { topic, partitions: resolved };
}

/**
 * Commits offsets for a group. Offset -1 means latest and -2 means earliest.
 *
 * @throws KafkaJSNonRetriableError if the group has members
 */
export async function setOffsets(
  client: Client,
  { groupId, topic, partitions }: Parameters<Admin['setOffsets']>[0],
): Promise<void> {
  checkGroup(groupId);
  checkTopic(topic);
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw new KafkaJSNonRetriableError('Invalid partitions');
  const { state } = await describeGroup(client, groupId);
  if (state !== 'Empty' && state !== 'Dead')
    throw new KafkaJSNonRetriableError(
      `The consumer group must have no running instances, current state: ${state}`,
    );
  const offsets = partitions.map(({ partition, offset }) => ({
    topic,
    partition,
    offset: parseOffset(offset),
  }));
  const rangeByPartition = offsets.some(({ offset }) => offset < 0)
    ? new Map((await fetchTopicOffsets(client, topic)).map((entry) => [entry.partition, entry]))
    : undefined;
  const absolute = offsets.map((entry) => {
    if (entry.offset >= 0) return entry;
    const range = rangeByPartition?.get(entry.partition);
    if (range === undefined)
      throw new KafkaJSNonRetriableError(`${topic} has no partition ${entry.partition}`);
    return { ...entry, offset: Number(entry.offset === EARLIEST_OFFSET ? range.low : range.high) };
  });
  (await client.admin.groups.alterOffsets(groupId, absolute)).orThrow();
}

export async function resetOffsets(
  client: Client,
  { groupId, topic, earliest = false }: Parameters<Admin['resetOffsets']>[0],
): Promise<void> {
  checkGroup(groupId);
  const offset = String(earliest ? EARLIEST_OFFSET : LATEST_OFFSET);
  const partitions = await listPartitions(client, topic);
  await setOffsets(client, {
    groupId,
    topic,
    partitions: partitions.map((partition) => ({ partition, offset })),
  });
}

/** @throws KafkaJSDeleteGroupsError if some groups could not be deleted */
export async function deleteGroups(
  client: Client,
  groupIds: readonly string[],
): Promise<DeleteGroupsResult[]> {
  checkGroups(groupIds);
  const results = await client.admin.groups.delete([...groupIds]);
  throwIfUnreachable(results);
  const failed = [...results].flatMap(({ item, error }) => {
    if (error === undefined) return [];
    return [
      {
        groupId: item,
        errorCode: error.errorCode ?? -1,
        error: asKafkaJSError(error) as KafkaJSProtocolError,
      },
    ];
  });
  if (failed.length > 0) throw new KafkaJSDeleteGroupsError('Error in DeleteGroups', failed);
  return groupIds.map((groupId) => ({ groupId, errorCode: 0 }));
}

export function checkGroups(groupIds: unknown): asserts groupIds is string[] {
  if (!Array.isArray(groupIds))
    throw new KafkaJSNonRetriableError(`Invalid groupIds array ${String(groupIds)}`);
  const invalid: unknown = groupIds.find((groupId) => typeof groupId !== 'string');
  if (invalid !== undefined)
    throw new KafkaJSNonRetriableError(`Invalid groupId name: ${JSON.stringify(invalid)}`);
}

async function listPartitions(client: Client, topic: string): Promise<number[]> {
  checkTopic(topic);
  const { partitions } = await client.admin.topics.describe(topic);
  return partitions.map(({ partition }) => partition);
}

async function listOffsets(
  client: Client,
  topic: string,
  partitions: readonly number[],
  at: 'earliest' | 'latest' | { readonly time: number },
): Promise<number[]> {
  const results = await client.admin.offsets.list(partitions.map((partition) => ({ topic, partition, at })));
  return results.orThrow().map(({ offset }) => offset);
}

function checkGroup(groupId: unknown): void {
  if (typeof groupId !== 'string' || groupId === '')
    throw new KafkaJSNonRetriableError(`Invalid groupId ${String(groupId)}`);
}

function checkTopic(topic: unknown): void {
  if (typeof topic !== 'string' || topic === '')
    throw new KafkaJSNonRetriableError(`Invalid topic ${String(topic)}`);
}
