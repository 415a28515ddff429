// Connects the dead-letter writer to the broker. Validates the dead-letter topic (KIP-1191) and produces to
// its leaders.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { newProduceRequest, produceRequest, produceResponse } from '@moldau/protocol/generated/produce.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import type { Clock } from '@moldau/runtime';
import type { Decompressor } from './fairness/decompression.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import { PeerError, type Peers } from './peers/peers.ts';
import type { AccessControl } from './security/acls/access.ts';
import { findGrantors, findMissingDeadLetterPermission } from './security/acls/dead-letter-access.ts';
import type { BrokerConfig } from './settings/broker-settings.ts';
import type { ShareGroupConfig } from './settings/share-group-config.ts';
import { getTopicConfig } from './settings/topic-config.ts';
import { DeadLetterWriter, type DeadLetterWriterOptions, type DeadLetterTopic } from './share/dead-letters.ts';
import type { AuditLog } from './telemetry/audit.ts';

export interface DeadLetterDeps extends Pick<DeadLetterWriterOptions, 'onLost'> {
  readonly clock: Clock;
  readonly decompression: Decompressor;
  readonly metadata: MetadataStore;
  readonly peers: Peers;
  readonly access: AccessControl;
  readonly audit: AuditLog;
  /** Returns the current broker config. */
  config(): BrokerConfig;
  getGroupConfig(groupId: string): ShareGroupConfig;
  createTopic(name: string): Promise<ErrorCode>;
}

const PRODUCE = { request: produceRequest, response: produceResponse };
const ALL_REPLICAS = -1;
const TIMEOUT_MS = 10_000;

export function createDeadLetters(options: DeadLetterDeps): DeadLetterWriter {
  return new DeadLetterWriter({
    ...options,
    findTopic: (groupId, sourceTopic) => resolveDeadLetterTopic(options, groupId, sourceTopic),
    produce: (topic, partition, records) => produceToLeader(options, topic, partition, records),
  });
}

async function resolveDeadLetterTopic(
  options: DeadLetterDeps,
  groupId: string,
  sourceTopic: string,
): Promise<DeadLetterTopic | string | undefined> {
  const { metadata, access, audit } = options;
  const config = options.config();
  const { deadLetterTopic: name, copiesToDeadLetters: copiesRecords } = options.getGroupConfig(groupId);
  if (name === '') return undefined;
  const { deadLetterPrefix, createsDeadLetterTopics } = config.share;
  if (name.startsWith('__') || !name.startsWith(deadLetterPrefix))
    return `the name ${name} does not begin with errors.deadletterqueue.topic.name.prefix (${deadLetterPrefix})`;
  const createsTopic = createsDeadLetterTopics && !metadata.image.topics.has(name);
  const write = { topic: name, createsTopic, copiedTopic: copiesRecords ? sourceTopic : undefined };
  for (const grantor of findGrantors(access, metadata.image, groupId)) {
    const missing = findMissingDeadLetterPermission(access, grantor, write);
    if (missing === undefined) continue;
    audit.denied(grantor, missing.operation, `topic ${missing.topic}`);
    return `User:${grantor.principal} has no ${missing.operation.toUpperCase()} permission on topic ${missing.topic}. Grant it, or set the group's errors.deadletterqueue.topic.name again as a principal that has it`;
  }
  if (createsTopic) await options.createTopic(name);
  const topic = metadata.image.topics.get(name);
  if (topic === undefined) return `topic ${name} does not exist`;
  return getTopicConfig(metadata.image, config, name).acceptsDeadLetters
    ? { name, partitions: topic.partitions.length, copiesRecords }
    : `${name} does not have errors.deadletterqueue.group.enable=true`;
}

async function produceToLeader(
  { metadata, peers }: DeadLetterDeps,
  name: string,
  index: number,
  records: Uint8Array,
): Promise<ErrorCode> {
  const topic = metadata.image.topics.get(name);
  const leader = topic?.partitions[index]?.leader;
  if (topic === undefined || leader === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  const topicData = [{ name, topicId: uuidFromString(topic.id), partitionData: [{ index, records }] }];
  const request = newProduceRequest({ acks: ALL_REPLICAS, timeoutMs: TIMEOUT_MS, topicData });
  try {
    const { responses } = await peers.send(leader, PRODUCE, request);
    const errorCode = responses[0]?.partitionResponses[0]?.errorCode;
    return (errorCode as ErrorCode | undefined) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
  } catch (error) {
    if (error instanceof PeerError) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    throw error;
  }
}
