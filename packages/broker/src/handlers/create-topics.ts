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
import { countRequestedPartitions, createTopics as decideCreateTopics, type CreatedTopic } from '../metadata/create-topics.ts';
import { checkPartitionsPerRequest } from '../metadata/partition-limits.ts';
import { createTopicsGuard } from './access/topic-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** From this version, clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599). */
const CREATE_TOPICS_STRICT_QUOTA_VERSION = 6;

export const createTopics = defineApi<CreateTopicsRequest, CreateTopicsResponse>({
  request: createTopicsRequest,
  response: createTopicsResponse,
guard: createTopicsGuard,
  chunking: {
    levels: [{ requestField: 'topics', responseField: 'topics', keyFields: ['name'] }],
    size: 50,
    innerField: 'configs',
    rejectsDuplicates: true,
    checkWholeRequest({ config }, { topics }: CreateTopicsRequest) {
      const requested = topics.reduce((sum, topic) => sum + countRequestedPartitions(topic, config), 0);
      const error = checkPartitionsPerRequest(requested, config);
      if (error === undefined) return undefined;
      return (chunk: CreateTopicsRequest) =>
        newCreateTopicsResponse({
          topics: [...new Set(chunk.topics.map(({ name }) => name))].map((name) =>
            toCreatableTopicResult({ name, ...error }),
          ),
        });
    },
  },
  async handle(services, context, request) {
    const { config, random } = services;
    const quota = services.mutationQuotas.forRequest(context, context.apiVersion >= CREATE_TOPICS_STRICT_QUOTA_VERSION);
    const { result, failure } = await propose(services, (image) =>
      decideCreateTopics(image, request.topics, { config, random, validateOnly: request.validateOnly, quota }),
    );
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const topics = result ?? request.topics.map(({ name }) => ({ name, ...failure }));
    // One result per name, as Kafka does for duplicates.
    const byName = new Map(topics.map((topic) => [topic.name, toCreatableTopicResult(topic)]));
    return newCreateTopicsResponse({ topics: [...byName.values()] });
  },
});

function toCreatableTopicResult(topic: CreatedTopic): CreatableTopicResult {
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
