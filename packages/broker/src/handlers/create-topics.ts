// CreateTopics, CreatePartitions and DeleteTopics.
import { uuidFromString } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopicConfigs,
  newCreatableTopicResult,
  newCreateTopicsResponse,
  type CreatableTopicResult,
  type CreateTopicsRequest,
  type CreateTopicsResponse,
} from '@moldau/protocol/generated/create-topics.ts';
import { askedPartitions, createTopics as decideCreateTopics, type CreatedTopic } from '../metadata/create-topics.ts';
import { tooManyPartitions } from '../metadata/partition-limits.ts';
import { createTopicsGuard } from './access/topic-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** From this version, clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599). */
const STRICT_QUOTA_VERSION = 6;

export const createTopics = defineApi<CreateTopicsRequest, CreateTopicsResponse>({
  request: createTopicsRequest,
  response: createTopicsResponse,
guard: createTopicsGuard,
  pieces: {
    levels: [{ asked: 'topics', answered: 'topics', by: ['name'] }],
    size: 50,
    inner: 'configs',
    refusesRepeated: true,
    refusal({ settings }, { topics }: CreateTopicsRequest) {
      const asked = topics.reduce((sum, topic) => sum + askedPartitions(topic, settings), 0);
      const problem = tooManyPartitions(asked, settings);
      if (problem === undefined) return undefined;
      return (piece: CreateTopicsRequest) =>
        newCreateTopicsResponse({
          topics: [...new Set(piece.topics.map(({ name }) => name))].map((name) =>
            resultOf({ name, ...problem }),
          ),
        });
    },
  },
  async handle(services, context, request) {
    const { settings, random } = services;
    const quota = services.mutationQuotas.for(context, context.apiVersion >= STRICT_QUOTA_VERSION);
    const { answer, failure } = await propose(services, (image) =>
      decideCreateTopics(image, request.topics, { settings, random, validateOnly: request.validateOnly, quota }),
    );
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const topics = answer ?? request.topics.map(({ name }) => ({ name, ...failure }));
    // One result per name, as Kafka does for duplicates.
    const byName = new Map(topics.map((topic) => [topic.name, resultOf(topic)]));
    return newCreateTopicsResponse({ topics: [...byName.values()] });
  },
});

function resultOf(topic: CreatedTopic): CreatableTopicResult {
  return newCreatableTopicResult({
    name: topic.name,
    errorCode: topic.errorCode,
    errorMessage: topic.errorMessage,
    ...(topic.topicId === undefined ? {} : { topicId: uuidFromString(topic.topicId) }),
    numPartitions: topic.numPartitions ?? -1,
    replicationFactor: topic.replicationFactor ?? -1,
    // The Java admin client does not accept null for a created topic.
    configs:
      topic.configs?.map(({ name, value, readOnly, configSource, isSensitive }) =>
        newCreatableTopicConfigs({ name, value, readOnly, configSource, isSensitive }),
      ) ?? [],
  });
}
