// DeleteTopics, by name or by topic ID (KIP-516).

import { ErrorCode, uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  deleteTopicsRequest,
  deleteTopicsResponse,
  newDeleteTopicsRequest,
} from '@moldau/protocol/generated/delete-topics.ts';
import type { AnyTopic } from '../../topic.ts';
import { topicName, requireUuid } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import type { TopicRef } from './describe-topics.ts';

const deleteTopicsApi = { request: deleteTopicsRequest, response: deleteTopicsResponse };
/** The first version with topic IDs (Kafka 2.8). */
const DELETE_BY_ID_MIN_VERSION = 6;

/**
 * Per-topic errors: UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, TOPIC_DELETION_DISABLED,
 * TOPIC_AUTHORIZATION_FAILED.
 */
export function deleteTopics(context: AdminContext): OneOrMany<TopicRef, void, CallOptions, string> {
  return oneOrMany(async (topics, options = {}) => {
    const items = topics.map((topic) =>
      typeof topic === 'object' && 'id' in topic && !('name' in topic)
        ? { key: topic.id, name: null, topicId: requireUuid(topic.id, 'a topic id') }
        : {
            key: topicName(topic as string | AnyTopic),
            name: topicName(topic as string | AnyTopic),
            topicId: ZERO_UUID,
          },
    );
    const byId = items.some(({ name }) => name === null);
    const results = await executeBatch(
      context,
      {
        description: 'deleting topics',
        items,
        route: (batch) => Promise.resolve(batch.map(() => ({ target: 'controller' as const }))),
        send: async (target, batch, request) => {
          const { message } = await context.request(
            target,
            deleteTopicsApi,
            (version) =>
              newDeleteTopicsRequest({
                timeoutMs: request.timeout,
                ...(version >= DELETE_BY_ID_MIN_VERSION
                  ? { topics: batch.map(({ name, topicId }) => ({ name, topicId })) }
                  : { topicNames: batch.map(({ name }) => name ?? '') }),
              }),
            { ...request, ...(byId ? { minVersion: DELETE_BY_ID_MIN_VERSION } : {}) },
          );
          return batch.map(({ key, name }) => {
            const response = message.responses.find((response) =>
              name === null ? uuidToString(response.topicId) === key : response.name === name,
            );
            if (response === undefined)
              return { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR, message: 'the response of the broker does not include this topic' };
            if (response.errorCode === 0) {
              if (response.name !== null) context.onTopicDeleted(response.name);
              return { value: undefined };
            }
            const retry =
              response.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && context.isNewTopic(name ?? '');
            return { errorCode: response.errorCode, message: response.errorMessage, retry };
          });
        },
        errorDetails: ({ name }) => ({ topic: name ?? undefined }),
      },
      options,
    );
    return results.mapItems(({ key }) => key);
  });
}
