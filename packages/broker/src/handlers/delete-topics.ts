import { isZeroUuid, uuidFromString, uuidToString } from '@moldau/protocol';
import {
  deleteTopicsRequest,
  deleteTopicsResponse,
  newDeletableTopicResult,
  newDeleteTopicsResponse,
  type DeleteTopicsRequest,
  type DeleteTopicsResponse,
} from '@moldau/protocol/generated/delete-topics.ts';
import { deleteTopics as decideDeleteTopics, type TopicToDelete } from '../metadata/delete-topics.ts';
import { deleteTopicsGuard } from './access/topic-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const TOPIC_STATES_VERSION = 6;
/** From this version, clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599). */
const DELETE_TOPICS_STRICT_QUOTA_VERSION = 5;

/** Deletes topics by name or, from v6, by ID. The disk space is freed before the response is sent. */
export const deleteTopics = defineApi<DeleteTopicsRequest, DeleteTopicsResponse>({
  request: deleteTopicsRequest,
  response: deleteTopicsResponse,
guard: deleteTopicsGuard,
  chunking: [
    {
      levels: [{ requestField: 'topics', responseField: 'responses', keyFields: ['name', 'topicId'] }],
      size: 100,
      rejectsDuplicates: true,
    },
    { levels: [{ requestField: 'topicNames', responseField: 'responses', keyFields: [] }], size: 100, rejectsDuplicates: true },
  ],
  async handle(services, context, request) {
    const requested: TopicToDelete[] =
      context.apiVersion >= TOPIC_STATES_VERSION
        ? request.topics.map(({ name, topicId }) => ({
            name,
            topicId: isZeroUuid(topicId) ? null : uuidToString(topicId),
          }))
        : request.topicNames.map((name) => ({ name, topicId: null }));
    const { config } = services;
    const quota = services.mutationQuotas.forRequest(context, context.apiVersion >= DELETE_TOPICS_STRICT_QUOTA_VERSION);
    const { result, failure } = await propose(services, (image) => decideDeleteTopics(image, requested, { config, quota }));
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const results = result ?? requested.map((topic) => ({ ...topic, ...failure }));
    return newDeleteTopicsResponse({
      responses: results.map(({ name, topicId, errorCode, errorMessage }) =>
        newDeletableTopicResult({
          // The name is not nullable before version 6.
          name: context.apiVersion >= TOPIC_STATES_VERSION ? name : (name ?? ''),
          ...(topicId === null ? {} : { topicId: uuidFromString(topicId) }),
          errorCode,
          errorMessage,
        }),
      ),
    });
  },
});
