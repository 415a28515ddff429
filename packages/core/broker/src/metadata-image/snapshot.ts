// Encodes and decodes a snapshot of the metadata image as JSON. Partitions make up most of a snapshot, so
// each one is stored as a compact array:
//
//   [leader, leaderEpoch, replicas, isr]      `isr` is omitted if it equals `replicas`
//
// The JSON is encoded lazily, one element at a time, so that the caller can yield to the event loop while it
// writes a large snapshot.
//
// Invariants:
// - decode(encode(image)) equals the image.
// - Invalid input is rejected, never partially decoded.
import assert from 'node:assert/strict';
import { type AclBinding, aclKey } from '@moldau/protocol/acls';
import type { Mirror, MirroredTopic } from '@moldau/protocol/mirror';
import { buildTopicIndexes } from './apply-change.ts';
import { type QuotaEntity, quotaEntityKey } from './client-quota-entity.ts';
import {
  type DelegationToken,
  type Logouts,
  type ScramCredential,
  scramKey,
  type StaticOverride,
} from './credentials.ts';
import type {
  BrokerImage,
  ConfigOverrides,
  DrillKind,
  EntityQuotas,
  MetadataImage,
  PartitionImage,
  TopicImage,
} from './image.ts';
import type { DeletedTopicImage, Undeletion } from './deleted-topic.ts';

type PartitionRow = [
  leader: number,
  leaderEpoch: number,
  replicas: readonly number[],
  isr?: readonly number[],
];

interface TopicRow {
  readonly name: string;
  readonly id: string;
  readonly internal?: true;
  readonly partitions: readonly PartitionRow[];
}

interface QuotaRow {
  readonly entity: QuotaEntity;
  readonly values: Readonly<Record<string, number>>;
}

type ConfigRows = Readonly<Record<string, Readonly<Record<string, string>>>>;

interface SnapshotDocument {
  readonly version: number;
  readonly clusterId: string;
  readonly nextProducerId: number;
  readonly brokers: readonly BrokerImage[];
  readonly topics: readonly TopicRow[];
  readonly configs: {
    readonly topic: ConfigRows;
    readonly broker: ConfigRows;
    readonly group: ConfigRows;
    /** The client metrics subscriptions. */
    readonly clientMetrics: ConfigRows;
  };
  /** The finalized feature levels. */
  readonly features: Readonly<Record<string, number>>;
  /** The number of times that the set of live brokers has been replaced. */
  readonly runs: number;
  readonly clientQuotas: readonly QuotaRow[];
  readonly acls: readonly AclBinding[];
  readonly protections?: MetadataImage['protections'];
  readonly scramCredentials: readonly ScramCredential[];
  readonly startupUsers: readonly string[];
  readonly staticOverrides: readonly (readonly [user: string, override: StaticOverride])[];
  readonly delegationTokens: readonly DelegationToken[];
  readonly topicKeys: readonly (readonly [topic: string, key: string])[];
  readonly logouts: readonly Logouts[];
  readonly mirrors: readonly Mirror[];
  readonly mirroredTopics: readonly (readonly [name: string, topic: MirroredTopic])[];
  readonly mirroredEntries: readonly (readonly [key: string, mirror: string])[];
  readonly sharedProducerIdsBelow: number;
  readonly lastFailoverMs: number;
  readonly ownerEpoch?: number;
  readonly drill?: DrillKind | null;
  readonly deletedTopics?: readonly (readonly [name: string, topics: readonly DeletedTopicImage[]])[];
  readonly undeletions?: readonly (readonly [name: string, undeletion: Undeletion])[];
  readonly deletedTopicIds: readonly string[];
  readonly deletedTopicEpochs: readonly (readonly [name: string, leaderEpoch: number])[];
}

export function encodeSnapshot(image: MetadataImage): Uint8Array {
  return Buffer.concat([...encodeSnapshotChunks(image)]);
}

/** The approximate number of characters per chunk. Encoding one chunk takes about 1 ms. */
const CHUNK_LENGTH = 128 * 1024;

/**
 * Encodes the snapshot lazily in chunks. Encoding it in one step could block the event loop for half a
 * second.
 */
export function* encodeSnapshotChunks(image: MetadataImage): Generator<Uint8Array> {
  let chunk = '';
  for (const text of encodeDocument(image)) {
    chunk += text;
    if (chunk.length < CHUNK_LENGTH) continue;
    yield Buffer.from(chunk);
    chunk = '';
  }
  yield Buffer.from(chunk);
}

function encodeDocument(image: MetadataImage): JsonFragments {
  const quotas = image.clientQuotas.values();
  const document: Record<keyof SnapshotDocument, JsonFragments> = {
    version: jsonValue(image.version),
    clusterId: jsonValue(image.clusterId),
    nextProducerId: jsonValue(image.nextProducerId),
    brokers: jsonArray(image.brokers.values()),
    topics: jsonArray(image.topics.values().map(toTopicRow)),
    configs: jsonObject([
      ['topic', encodeConfigs(image.topicConfigs)],
      ['broker', encodeConfigs(image.brokerConfigs)],
      ['group', encodeConfigs(image.groupConfigs)],
      ['clientMetrics', encodeConfigs(image.clientMetricsConfigs)],
    ]),
    runs: jsonValue(image.runs),
    features: jsonValue(Object.fromEntries(image.features)),
    acls: jsonArray(image.acls.values()),
    protections: jsonValue(image.protections),
    scramCredentials: jsonArray(image.scramCredentials.values()),
    startupUsers: jsonArray(image.startupUsers.values()),
    staticOverrides: jsonArray(image.staticOverrides.entries()),
    delegationTokens: jsonArray(image.delegationTokens.values()),
    topicKeys: jsonArray(image.topicKeys.entries()),
    logouts: jsonArray(image.logouts.values()),
    mirrors: jsonArray(image.mirrors.values()),
    mirroredTopics: jsonArray(image.mirroredTopics.entries()),
    mirroredEntries: jsonArray(image.mirroredEntries.entries()),
    sharedProducerIdsBelow: jsonValue(image.sharedProducerIdsBelow),
    lastFailoverMs: jsonValue(image.lastFailoverMs),
    ownerEpoch: jsonValue(image.ownerEpoch),
    drill: jsonValue(image.drill),
    deletedTopics: jsonArray(image.deletedTopics.entries()),
    undeletions: jsonArray(image.undeletions.entries()),
    deletedTopicIds: jsonValue(image.deletedTopicIds),
    deletedTopicEpochs: jsonArray(image.deletedTopicEpochs.entries()),
    clientQuotas: jsonArray(
      quotas.map(({ entity, values }) => ({ entity, values: Object.fromEntries(values) })),
    ),
  };
  return jsonObject(Object.entries(document));
}

/**
 * Decodes a snapshot.
 * @throws AssertionError or SyntaxError if the payload is not a valid snapshot
 */
export function decodeSnapshot(payload: Uint8Array): MetadataImage {
  const document = JSON.parse(Buffer.from(payload).toString('utf8')) as SnapshotDocument;
  assert(Number.isSafeInteger(document.version) && document.version >= 0, 'the snapshot has no version');
  assert(typeof document.clusterId === 'string', 'the snapshot has no cluster id');
  assert(Number.isSafeInteger(document.nextProducerId), 'the snapshot has no next producer id');
  assert(
    Array.isArray(document.brokers) && Array.isArray(document.topics),
    'the snapshot has no brokers or topics',
  );
  assert(typeof document.features === 'object', 'the snapshot has no features');
  const topics = document.topics.map(toTopicImage);
  return {
    version: document.version,
    clusterId: document.clusterId,
    nextProducerId: document.nextProducerId,
    brokers: new Map(document.brokers.map((broker) => [broker.id, broker])),
    topics: new Map(topics.map((topic) => [topic.name, topic])),
    topicNamesById: new Map(topics.map((topic) => [topic.id, topic.name])),
    ...buildTopicIndexes(topics),
    topicConfigs: decodeConfigs(document.configs.topic),
    brokerConfigs: decodeConfigs(document.configs.broker),
    groupConfigs: decodeConfigs(document.configs.group),
    clientMetricsConfigs: decodeConfigs(document.configs.clientMetrics),
    runs: document.runs,
    features: new Map(Object.entries(document.features)),
    scramCredentials: new Map(
      document.scramCredentials.map((credential) => [
        scramKey(credential.user, credential.mechanism),
        credential,
      ]),
    ),
    protections: document.protections ?? null,
    startupUsers: new Set(document.startupUsers),
    staticOverrides: new Map(document.staticOverrides),
    delegationTokens: new Map(document.delegationTokens.map((token) => [token.id, token])),
    topicKeys: new Map(document.topicKeys),
    logouts: new Map(document.logouts.map((logouts) => [logouts.user, logouts])),
    mirrors: new Map(document.mirrors.map((mirror) => [mirror.name, mirror])),
    mirroredTopics: new Map(document.mirroredTopics),
    mirroredEntries: new Map(document.mirroredEntries),
    sharedProducerIdsBelow: document.sharedProducerIdsBelow,
    lastFailoverMs: document.lastFailoverMs,
    ownerEpoch: document.ownerEpoch ?? 0,
    drill: document.drill ?? null,
    deletedTopics: new Map(document.deletedTopics),
    undeletions: new Map(document.undeletions),
    deletedTopicIds: document.deletedTopicIds,
    deletedTopicEpochs: new Map(document.deletedTopicEpochs),
    acls: new Map(document.acls.map((acl) => [aclKey(acl), acl])),
    clientQuotas: new Map(
      document.clientQuotas.map(({ entity, values }): [string, EntityQuotas] => [
        quotaEntityKey(entity),
        { entity, values: new Map(Object.entries(values)) },
      ]),
    ),
  };
}

function toTopicRow(topic: TopicImage): TopicRow {
  const partitions = topic.partitions.map(toPartitionRow);
  const { name, id } = topic;
  return topic.internal ? { name, id, internal: true, partitions } : { name, id, partitions };
}

function toTopicImage(row: TopicRow): TopicImage {
  assert(
    typeof row.name === 'string' && typeof row.id === 'string',
    'a topic of the snapshot has no name or id',
  );
  return {
    name: row.name,
    id: row.id,
    internal: row.internal === true,
    partitions: row.partitions.map(toPartitionImage),
  };
}

function toPartitionRow({ leader, leaderEpoch, replicas, isr }: PartitionImage): PartitionRow {
  const same = replicas.length === isr.length && replicas.every((broker, index) => broker === isr[index]);
  return same ? [leader, leaderEpoch, replicas] : [leader, leaderEpoch, replicas, isr];
}

function toPartitionImage([leader, leaderEpoch, replicas, isr]: PartitionRow): PartitionImage {
  assert(
    Number.isSafeInteger(leader) && Number.isSafeInteger(leaderEpoch),
    'a partition of the snapshot has no leader or epoch',
  );
  assert(Array.isArray(replicas), 'a partition of the snapshot has no replicas');
  return { leader, leaderEpoch, replicas, isr: isr ?? replicas };
}

function encodeConfigs(configs: ReadonlyMap<string, ConfigOverrides>): JsonFragments {
  return jsonObject(
    configs.entries().map(([name, overrides]) => [name, jsonValue(Object.fromEntries(overrides))] as const),
  );
}

function decodeConfigs(rows: ConfigRows): ReadonlyMap<string, ConfigOverrides> {
  return new Map(Object.entries(rows).map(([name, overrides]) => [name, new Map(Object.entries(overrides))]));
}

/** Fragments that form valid JSON when concatenated. */
type JsonFragments = Iterable<string>;

function jsonValue(value: unknown): JsonFragments {
  return [JSON.stringify(value)];
}

function* jsonArray(elements: Iterable<unknown>): JsonFragments {
  yield '[';
  let comma = '';
  for (const element of elements) {
    yield comma + JSON.stringify(element);
    comma = ',';
  }
  yield ']';
}

function* jsonObject(members: Iterable<readonly [string, JsonFragments]>): JsonFragments {
  yield '{';
  let comma = '';
  for (const [name, fragments] of members) {
    yield `${comma}${JSON.stringify(name)}:`;
    yield* fragments;
    comma = ',';
  }
  yield '}';
}
