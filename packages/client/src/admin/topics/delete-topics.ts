// DeleteTopics, by name or by topic ID (KIP-516).

import { ErrorCode, uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  deleteTopicsRequest,
  deleteTopicsResponse,
  newDeleteTopicsRequest,
} from '@moldau/protocol/generated/delete-topics.ts';
import type { AnyTopic } from '../../topic.ts';
import { topicName, uuidOf } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import type { TopicRef } from './describe-topics.ts';

const api = { request: deleteTopicsRequest, response: deleteTopicsResponse };
/** The first version with topic IDs (Kafka 2.8). */
const BY_ID = 6;

/**
 * Per-topic errors: UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, TOPIC_DELETION_DISABLED,
 * TOPIC_AUTHORIZATION_FAILED.
 */
export function deleteTopics(door: AdminDoor): OneOrMany<TopicRef, void, CallOptions, string> {
  return oneOrMany(async (topics, options = {}) => {
    const items = topics.map((topic) =>
      typeof topic === 'object' && 'id' in topic && !('name' in topic)
        ? { key: topic.id, name: null, topicId: uuidOf(topic.id, 'a topic id') }
        : {
            key: topicName(topic as string | AnyTopic),
            name: topicName(topic as string | AnyTopic),
            topicId: ZERO_UUID,
          },
    );
    const byId = items.some(({ name }) => name === null);
    const results = await askEach(
      door,
      {
        what: 'deleting topics',
        items,
        route: (some) => Promise.resolve(some.map(() => ({ target: 'controller' as const }))),
        send: async (target, some, request) => {
          const { message } = await door.ask(
            target,
            api,
            (version) =>
              newDeleteTopicsRequest({
                timeoutMs: request.timeout,
                ...(version >= BY_ID
                  ? { topics: some.map(({ name, topicId }) => ({ name, topicId })) }
                  : { topicNames: some.map(({ name }) => name ?? '') }),
              }),
            { ...request, ...(byId ? { minVersion: BY_ID } : {}) },
          );
          return some.map(({ key, name }) => {
            const answer = message.responses.find((response) =>
              name === null ? uuidToString(response.topicId) === key : response.name === name,
            );
            if (answer === undefined)
              return { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR, message: 'the response of the broker does not include this topic' };
            if (answer.errorCode === 0) {
              if (answer.name !== null) door.topicDeleted(answer.name);
              return { value: undefined };
            }
            const again =
              answer.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && door.isNewTopic(name ?? '');
            return { errorCode: answer.errorCode, message: answer.errorMessage, again };
          });
        },
        place: ({ name }) => ({ topic: name ?? undefined }),
      },
      options,
    );
    return results.mapItems(({ key }) => key);
  });
}
