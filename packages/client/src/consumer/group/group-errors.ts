// Classifies group coordinator error codes and attaches hints to them.

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { brokerError, type KafkaError } from '../../errors/kafka-error.ts';

/** Whether the coordinator must be looked up again. */
export const coordinatorMoved = (code: number): boolean =>
  code === ErrorCode.NOT_COORDINATOR || code === ErrorCode.COORDINATOR_NOT_AVAILABLE;

/** Whether the request can be retried. */
export const mayRetry = (code: number): boolean =>
  isRetriable(code) || coordinatorMoved(code) || code === ErrorCode.REBALANCE_IN_PROGRESS;

const HINTS: ReadonlyMap<number, string> = new Map([
  [
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
    'The members of the group have no assignor in common with this one, or it is no group of consumers: give all members one assignor that they share.',
  ],
  [
    ErrorCode.INVALID_SESSION_TIMEOUT,
    'Choose a sessionTimeout between group.min.session.timeout.ms and group.max.session.timeout.ms of the brokers.',
  ],
  [ErrorCode.INVALID_GROUP_ID, 'A group id is a string that is not empty.'],
  [ErrorCode.GROUP_AUTHORIZATION_FAILED, 'The principal needs READ on the group.'],
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'The principal needs READ on the topics.'],
  [ErrorCode.GROUP_MAX_SIZE_REACHED, 'The brokers allow no more members (group.max.size).'],
  [
    ErrorCode.FENCED_INSTANCE_ID,
    'Another member with the same group instance id has joined: every instance needs an id of its own.',
  ],
  [
    ErrorCode.UNSUPPORTED_ASSIGNOR,
    'The brokers do not have this remote assignor (group.consumer.assignors).',
  ],
  [
    ErrorCode.GROUP_ID_NOT_FOUND,
    "The group has members of the classic protocol and the brokers do not convert it: use protocol 'classic' or 'auto'.",
  ],
]);

/** Creates the error for a coordinator's error code. */
export const groupError = (
  code: number,
  group: string,
  details: { readonly message?: string | null; readonly fatal?: boolean; readonly retriable?: boolean } = {},
): KafkaError => brokerError(code, { group, hint: HINTS.get(code), ...details });
