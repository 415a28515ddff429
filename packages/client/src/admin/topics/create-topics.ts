// Creates topics, either from a partition count and replication factor or from a manual replica assignment.

import { ErrorCode, isZeroUuid, uuidToString } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
  type CreatableTopic,
  type CreatableTopicResult,
} from '@moldau/protocol/generated/create-topics.ts';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { integerFrom, topicName, type TopicName } from '../core/arguments.ts';
import { askEach, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { usesDefaults, withBrokerDefaults } from './broker-defaults.ts';

export interface NewTopic {
  readonly topic: TopicName;
  /** Defaults to the broker's `num.partitions`. */
  readonly partitions?: number;
  /** Defaults to the broker's `default.replication.factor`. */
  readonly replicationFactor?: number;
  /**
   * The broker IDs of the replicas of each partition, with the preferred leader first. Cannot be combined
   * with `partitions` or `replicationFactor`.
   */
  readonly assignments?: readonly (readonly number[])[];
  /** Topic configs by their Kafka names, for example `{ 'retention.ms': 60_000 }`. */
  readonly configs?: Readonly<Record<string, ConfigText>>;
}

/** A config value. It is sent as a string. */
export type ConfigText = string | number | boolean;

export interface CreateTopicsOptions extends CallOptions {
  /** Validates the request without creating the topics. Defaults to false. */
  readonly validateOnly?: boolean;
}

export interface CreatedTopic {
  readonly name: string;
  /** The topic ID. Undefined before Kafka 2.8 and with `validateOnly`. */
  readonly id: string | undefined;
  /**
   * The number of partitions. It is -1 if the default was used and the caller may not describe the configs of
   * the topic.
   */
  readonly partitions: number;
  readonly replicationFactor: number;
}

const api = { request: createTopicsRequest, response: createTopicsResponse };
/** The first version in which -1 selects the broker's default (KIP-464, Kafka 2.4). */
const BROKER_DEFAULTS = 4;

/**
 * Per-topic errors: TOPIC_ALREADY_EXISTS, INVALID_TOPIC_EXCEPTION, INVALID_PARTITIONS,
 * INVALID_REPLICATION_FACTOR, INVALID_REPLICA_ASSIGNMENT, INVALID_CONFIG, POLICY_VIOLATION,
 * TOPIC_AUTHORIZATION_FAILED.
 *
 * TOPIC_ALREADY_EXISTS also occurs if an earlier attempt of this call succeeded but its response was lost.
 */
export function createTopics(
  door: AdminDoor,
): OneOrMany<NewTopic | string, CreatedTopic, CreateTopicsOptions, string> {
  return oneOrMany(async (topics, options = {}) => {
    const items = topics.map(creatable);
    const validateOnly = options.validateOnly ?? false;
    const results = await askEach(
      door,
      {
        what: 'creating topics',
        items,
        route: (some) => Promise.resolve(some.map(() => ({ target: 'controller' as const }))),
        send: async (target, some, request) => {
          const wanted = await complete(door, target, some, request);
          const { message } = await door.ask(
            target,
            api,
            newCreateTopicsRequest({ topics: [...wanted], timeoutMs: request.timeout, validateOnly }),
            request,
          );
          const answers = new Map(message.topics.map((answer) => [answer.name, answer]));
          return wanted.map((topic) => outcome(door, topic, answers.get(topic.name), validateOnly));
        },
        place: ({ name }) => ({ topic: name }),
      },
      options,
    );
    return results.mapItems(({ name }) => name);
  });
}

/** Fills in the defaults if the broker is too old to apply them. */
async function complete(
  door: AdminDoor,
  target: Target,
  topics: readonly CreatableTopic[],
  request: RequestOptions,
): Promise<readonly CreatableTopic[]> {
  if (!topics.some(usesDefaults)) return topics;
  const version = await door.cluster.version(target, api, request);
  return version === undefined || version >= BROKER_DEFAULTS
    ? topics
    : withBrokerDefaults(door, topics, request);
}

function creatable(given: NewTopic | string): CreatableTopic {
  const topic: NewTopic = typeof given === 'string' ? { topic: given } : given;
  const { assignments, partitions, replicationFactor } = topic;
  const byHand = assignments !== undefined;
  if (byHand && (partitions !== undefined || replicationFactor !== undefined)) {
    throw clientError(
      'INVALID_ARGUMENT',
      '`assignments` cannot be combined with `partitions` or `replicationFactor`',
    );
  }
  const configs = Object.entries(topic.configs ?? {}).map(([name, value]) => ({
    name,
    value: String(value),
  }));
  return newCreatableTopic({
    name: topicName(topic.topic),
    numPartitions: byHand || partitions === undefined ? -1 : integerFrom(partitions, 1, '`partitions`'),
    replicationFactor:
      byHand || replicationFactor === undefined
        ? -1
        : integerFrom(replicationFactor, 1, '`replicationFactor`'),
    assignments: (assignments ?? []).map((brokerIds, partitionIndex) => ({
      partitionIndex,
      brokerIds: [...brokerIds],
    })),
    configs,
  });
}

function outcome(
  door: AdminDoor,
  wanted: CreatableTopic,
  answer: CreatableTopicResult | undefined,
  validateOnly: boolean,
): Outcome<CreatedTopic> {
  if (answer === undefined) return { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR, message: 'the response of the broker does not include this topic' };
  if (answer.errorCode !== 0) return { errorCode: answer.errorCode, message: answer.errorMessage };
  if (!validateOnly) door.topicMade(answer.name);
  return {
    value: {
      name: answer.name,
      id: isZeroUuid(answer.topicId) ? undefined : uuidToString(answer.topicId),
      partitions: answer.numPartitions < 0 ? partitionsOf(wanted) : answer.numPartitions,
      replicationFactor: answer.replicationFactor < 0 ? replicasOf(wanted) : answer.replicationFactor,
    },
  };
}

function partitionsOf({ assignments, numPartitions }: CreatableTopic): number {
  return assignments.length > 0 ? assignments.length : numPartitions;
}

function replicasOf({ assignments, replicationFactor }: CreatableTopic): number {
  return assignments[0]?.brokerIds.length ?? replicationFactor;
}
