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
const STRICT_QUOTA_VERSION = 5;

/** Deletes topics by name or, from v6, by ID. The disk space is freed before the response is sent. */
export const deleteTopics = defineApi<DeleteTopicsRequest, DeleteTopicsResponse>({
  request: deleteTopicsRequest,
  response: deleteTopicsResponse,
guard: deleteTopicsGuard,
  pieces: [
    {
      levels: [{ asked: 'topics', answered: 'responses', by: ['name', 'topicId'] }],
      size: 100,
      refusesRepeated: true,
    },
    { levels: [{ asked: 'topicNames', answered: 'responses', by: [] }], size: 100, refusesRepeated: true },
  ],
  async handle(services, context, request) {
    const asked: TopicToDelete[] =
      context.apiVersion >= TOPIC_STATES_VERSION
        ? request.topics.map(({ name, topicId }) => ({
            name,
            topicId: isZeroUuid(topicId) ? null : uuidToString(topicId),
          }))
        : request.topicNames.map((name) => ({ name, topicId: null }));
    const { settings } = services;
    const quota = services.mutationQuotas.for(context, context.apiVersion >= STRICT_QUOTA_VERSION);
    const { answer, failure } = await propose(services, (image) => decideDeleteTopics(image, asked, { settings, quota }));
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const results = answer ?? asked.map((topic) => ({ ...topic, ...failure }));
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
