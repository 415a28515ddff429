// Classifies group coordinator error codes and attaches hints to them.

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { brokerError, type KafkaError } from '../../errors/kafka-error.ts';

/** Whether the coordinator must be looked up again. */
export const isCoordinatorMoved = (code: number): boolean =>
  code === ErrorCode.NOT_COORDINATOR || code === ErrorCode.COORDINATOR_NOT_AVAILABLE;

/** Whether the request can be retried. */
export const isRetriableGroupError = (code: number): boolean =>
  isRetriable(code) || isCoordinatorMoved(code) || code === ErrorCode.REBALANCE_IN_PROGRESS;

const HINTS: ReadonlyMap<number, string> = new Map([
  [
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
    'The group has no assignor in common with this member, or it is not a consumer group. ' + 'Configure a common assignor on all members.',
  ],
  [
    ErrorCode.INVALID_SESSION_TIMEOUT,
    'Choose a sessionTimeout between the brokers\' group.min.session.timeout.ms and ' + 'group.max.session.timeout.ms.',
  ],
  [ErrorCode.INVALID_GROUP_ID, 'The group id must be a non-empty string.'],
  [ErrorCode.GROUP_AUTHORIZATION_FAILED, 'The principal needs READ on the group.'],
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'The principal needs READ on the topics.'],
  [ErrorCode.GROUP_MAX_SIZE_REACHED, 'The group has reached the brokers\' group.max.size.'],
  [
    ErrorCode.FENCED_INSTANCE_ID,
    'Another member joined with the same group instance id. Give each instance a unique id.',
  ],
  [
    ErrorCode.UNSUPPORTED_ASSIGNOR,
    'The brokers do not offer this remote assignor (group.consumer.assignors).',
  ],
  [
    ErrorCode.GROUP_ID_NOT_FOUND,
    'The group uses the classic protocol and the brokers do not convert it. Use protocol \'classic\' or \'auto\'.',
  ],
]);

/** Creates the error for a coordinator's error code. */
export const groupError = (
  code: number,
  group: string,
  details: { readonly message?: string | null; readonly fatal?: boolean; readonly retriable?: boolean } = {},
): KafkaError => brokerError(code, { group, hint: HINTS.get(code), ...details });
