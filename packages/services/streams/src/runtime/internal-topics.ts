// Checks an application's topics at startup, creates its internal topics, and publishes its description.
//
// Invariants:
// - Nothing is created for a topology that this module rejects, apart from the metadata topic and what a
//   migration copies.
// - An internal topic that has existed is never created again, because its records would be missing.

import { days, hours } from '@moldau/client';
import { describeCleanup } from '@moldau/client/service';
import { sleep } from '@moldau/primitives';
import { changelogTopic } from '@moldau/store-format/changelog';
import { type Description, earlierMetadataTopic } from '@moldau/store-format/description';
import { StreamsError } from '../streams-error.ts';
import { toRecordLimits } from '../task/record-limits.ts';
import { describeTopology } from '../topology/description.ts';
import { isInternalTopic, type PartitionCounts, type Topology } from '../topology/topology.ts';
import { rejectAbandonedRecords } from './abandoned-records.ts';
import {
  describeTopics,
  type Environment,
  readGroupOffsets,
  reportDeniedConfigs,
  type TopicInfo,
} from './environment.ts';
import { METADATA_PARTITIONS, type MetadataTopic } from './metadata-topic.ts';
import { RECORD_OVERHEAD_BYTES } from './producer.ts';

interface NewTopic {
  readonly topic: string;
  readonly partitions: number;
  readonly configs: Readonly<Record<string, string | number>>;
}

/** Only closed segments are compacted or purged, so they must not take long to close. */
const SEGMENTS = { 'segment.bytes': 50 * 1024 * 1024, 'segment.ms': hours(1) };
/** A deleted key leaves the topic within the lag, even if the store hardly changes. */
const COMPACTED = { ...SEGMENTS, 'cleanup.policy': 'compact', 'max.compaction.lag.ms': days(7) };
/** The application deletes the records that it has processed. Their timestamps are event times. */
const REPARTITION = {
  ...SEGMENTS,
  'cleanup.policy': 'delete',
  'retention.ms': -1,
  'retention.bytes': -1,
  'message.timestamp.type': 'CreateTime',
};
/** What `moldau cdc` creates. It is assumed if the application may not describe a topic's configs. */
const CDC_CLEANUP = { compacts: true, compactionLagMs: days(7) };
/** Without a lag, every live record would count. A broker hardly compacts a record this soon. */
const MIN_COMPACTION_LAG_MS = 60_000;
const CDC_TOPIC_POLL_MS = 500;

/**
 * Waits for a missing CDC topic, because its source creates it, with the configs that keep every row.
 *
 * @param onWaiting receives undefined when a migration makes progress
 * @throws StreamsError INVALID_TOPICS, INCOMPATIBLE_CHANGE or DATA_LOST, or a KafkaError
 */
export async function prepareTopics(
  env: Environment,
  metadata: MetadataTopic,
  signal: AbortSignal,
  onWaiting: (reason: string | undefined) => void,
): Promise<Description> {
  const { kafka, topology } = env;
  const { internalTopics } = topology;
  const inputs = topology.nodes.flatMap(({ source }) =>
    source === undefined || source.kind === 'repartition' ? [] : source.topic,
  );
  const names = [metadata.name, ...inputs, ...internalTopics];
  const cdcTopics = listCdcTopics(topology);
  let existing: Map<string, TopicInfo>;
  for (;;) {
    existing = await describeTopics(kafka, names, signal);
    const missing = [...new Set(inputs).difference(existing)];
    requireTopics(
      existing,
      missing.filter((topic) => !cdcTopics.includes(topic)),
    );
    if (missing.length === 0) break;
    onWaiting(
      `waiting for the topic ${missing.join(', ')}, which a CDC source creates. If this lasts, check the ` +
        'name and the source. With a transform or with Debezium, the topic can appear only with the first row',
    );
    await sleep(env.clock, CDC_TOPIC_POLL_MS, signal);
    signal.throwIfAborted();
  }
  await ensureTopics(
    env,
    [{ topic: metadata.name, partitions: METADATA_PARTITIONS, configs: COMPACTED }],
    existing,
    signal,
  );

  let previous = await metadata.readDescription(signal);
  if (previous === undefined && (await mayHaveEarlierState(env, metadata, signal))) {
    const { migrate } = await import('./migration.ts');
    const createTopics = (topics: readonly Omit<NewTopic, 'configs'>[]): Promise<void> =>
      ensureTopics(
        env,
        topics.map((each) => ({
          ...each,
          configs: each.topic.endsWith('-changelog') ? COMPACTED : REPARTITION,
        })),
        existing,
        signal,
      );
    await migrate(env, { signal, createTopics, reportWaiting: onWaiting });
    previous = await metadata.readDescription(signal);
    existing = await describeTopics(kafka, names, signal);
  }
  const counts = topology.countPartitions(toCounts(existing));
  const description = describeTopology(env, counts, previous);
  const internal: NewTopic[] = [
    ...topology.sources
      .filter(({ kind }) => kind === 'repartition')
      .map(({ topic }) => ({ topic, partitions: counts.get(topic)!, configs: REPARTITION })),
    ...topology.stores.map(({ name }) => ({
      topic: changelogTopic(topology.id, name),
      partitions: counts.get(topology.sourcesOfStore(name)[0]!.topic)!,
      configs: COMPACTED,
    })),
  ];
  const known = new Set(previous === undefined ? [] : listInternalTopics(topology.id, previous));
  const vanished = internalTopics.filter((topic) => known.has(topic) && !existing.has(topic));
  // Another instance may have created them since the first request.
  requireInternalTopics(topology, await describeTopics(kafka, vanished, signal), vanished);
  await rejectAbandonedRecords(env, metadata, previous?.queues ?? [], signal);
  await ensureTopics(env, internal, existing, signal);
  await readLimits(env, internalTopics, signal);
  await readCompactionLags(env, signal);
  if (description !== previous) await metadata.writeDescription(description, signal);
  // The group leader reads the partition counts from the client's cache.
  await kafka.cluster.topics(
    topology.sources.map(({ topic }) => topic),
    { signal },
  );
  await kafka.cluster.refreshMetadata();
  return description;
}

/** @throws StreamsError INVALID_TOPICS if one of the topics does not exist */
export function requireTopics(existing: ReadonlyMap<string, TopicInfo>, names: readonly string[]): void {
  const missing = names.filter((name) => !existing.has(name));
  if (missing.length > 0)
    throw new StreamsError(
      'INVALID_TOPICS',
      `the application needs the topic ${missing.join(', ')}, which does not exist. Create an input topic ` +
        `first, for example with "moldau topics create ${missing[0]}". ${adviseUndelete(missing[0]!)}`,
    );
}

/** @throws StreamsError DATA_LOST if one of the internal topics in `names` is not among the existing ones */
export function requireInternalTopics(
  topology: Topology,
  existing: ReadonlyMap<string, TopicInfo>,
  names: readonly string[] = topology.internalTopics,
): void {
  const lost = names.find((name) => !existing.has(name));
  if (lost !== undefined)
    throw dataLost(topology.id, `the internal topic ${lost} was deleted. ${adviseUndelete(lost)}`);
}

export function toCounts(topics: ReadonlyMap<string, TopicInfo>): PartitionCounts {
  return new Map([...topics].map(([name, { partitions }]) => [name, partitions]));
}

/** Returns the changelog and repartition topics of all topologies that the application has had. */
export function listInternalTopics(id: string, { stores, repartitionTopics }: Description): string[] {
  const topics = [...stores.map(({ name }) => changelogTopic(id, name)), ...repartitionTopics];
  // The description is not trusted to name the topics of others.
  return topics.filter((topic) => isInternalTopic(id, topic));
}

/** The other remedies for a deleted topic give up its records. */
export function adviseUndelete(topic: string): string {
  return `If it was deleted by mistake on Moldau, run "moldau topics undelete ${topic}".`;
}

export function dataLost(id: string, problem: string): StreamsError {
  const advice = `To start from scratch, stop every instance and run "moldau streams reset ${id}".`;
  return new StreamsError('DATA_LOST', `${problem} ${advice}`);
}

/** For an application without a description. It sends no request that the ACLs of a new one would deny. */
async function mayHaveEarlierState(
  env: Environment,
  metadata: MetadataTopic,
  signal: AbortSignal,
): Promise<boolean> {
  const earlier = earlierMetadataTopic(env.topology.id);
  if ((await env.kafka.admin.topics.list({ signal })).some(({ name }) => name === earlier)) return true;
  // The ACLs can hide that topic. A task has then committed, although no instance has written a description.
  const offsets = await readGroupOffsets(env, signal);
  const hasCommitted = offsets.some((offset) => offset.metadata.includes('"stores":{'));
  return hasCommitted && (await metadata.readDescription(signal)) === undefined;
}

async function ensureTopics(
  { kafka, config }: Environment,
  topics: readonly NewTopic[],
  existing: ReadonlyMap<string, TopicInfo>,
  signal: AbortSignal,
): Promise<void> {
  const { replicationFactor, maxRecordBytes } = config;
  const missing = topics
    .filter(({ topic }) => !existing.has(topic))
    .map(({ configs, ...rest }) => ({
      ...rest,
      ...(replicationFactor !== undefined && { replicationFactor }),
      configs: {
        ...configs,
        'max.message.bytes': Math.max(1024 * 1024, maxRecordBytes + RECORD_OVERHEAD_BYTES),
      },
    }));
  const { errors } = await kafka.admin.topics.create(missing, { signal });
  for (const error of errors) if (error.code !== 'TOPIC_ALREADY_EXISTS') throw error;
  const actual = await describeTopics(
    kafka,
    topics.map(({ topic }) => topic),
    signal,
  );
  for (const { topic, partitions } of topics) {
    const count = actual.get(topic)?.partitions ?? partitions;
    if (count === partitions) continue;
    const message = `the internal topic ${topic} has ${count} partitions, and needs ${partitions}.`;
    throw new StreamsError('INVALID_TOPICS', message);
  }
}

function listCdcTopics({ sources }: Topology): string[] {
  return sources.flatMap(({ topic, changeTime }) => (changeTime === undefined ? [] : topic));
}

async function readCompactionLags(env: Environment, signal: AbortSignal): Promise<void> {
  const topics = listCdcTopics(env.topology);
  const cleanups = await describeCleanup(env.kafka, topics, signal);
  for (const topic of topics) {
    const { compacts, compactionLagMs } = cleanups.get(topic) ?? CDC_CLEANUP;
    if (compacts) env.compactionLags.set(topic, Math.max(compactionLagMs, MIN_COMPACTION_LAG_MS));
  }
}

/** A missing output, or a record that its topic rejects, would otherwise fail a commit much later. */
async function readLimits(env: Environment, internal: readonly string[], signal: AbortSignal): Promise<void> {
  const { kafka, topology, config } = env;
  const deadLetters = typeof config.onFailure === 'object' ? config.onFailure.topic : undefined;
  const outputs = [...topology.outputs, ...(typeof deadLetters === 'string' ? [deadLetters] : [])];
  await kafka.cluster.topics(outputs, { autoCreate: true, signal });
  const written = new Set([...outputs, ...internal]);
  // The checks of a table assume defaults for a topic that is denied, so this request reports it for them.
  const tables = topology.sources.flatMap(({ topic, kind }) => (kind === 'table' ? topic : []));
  const resources = [...new Set([...written, ...tables, ...listCdcTopics(topology)])].map((name) => ({
    type: 'topic' as const,
    name,
  }));
  for (const { item, value, error } of await kafka.admin.configs.describe(resources, { signal })) {
    reportDeniedConfigs(env, item.name, error);
    // A broker may not know of a new topic yet.
    if (error !== undefined || !written.has(item.name)) continue;
    const limits = toRecordLimits(config.maxRecordBytes, value);
    env.topicLimits.set(item.name, limits);
    if (internal.includes(item.name) && limits.maxBytes < config.maxRecordBytes)
      throw new StreamsError(
        'INVALID_TOPICS',
        `the internal topic ${item.name} does not accept records of \`maxRecordBytes\`. Run "moldau configs set ` +
          `topic ${item.name} max.message.bytes=${config.maxRecordBytes + RECORD_OVERHEAD_BYTES}".`,
      );
  }
}
