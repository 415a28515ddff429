// Errors that a consumer's status reports while subscribed topics do not exist.

import { ErrorCode } from '@moldau/protocol';

import { brokerError, type KafkaError } from '../errors/kafka-error.ts';

export function missingTopicError(topic: string): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    topic,
    message: 'the topic does not exist',
    hint: 'Check the name. The consumer starts reading as soon as the topic is created.',
  });
}

/** The error for a subscription that has only patterns. */
export function noMatchingTopicError(): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    message: 'no topic matches the patterns',
    hint: 'Check the patterns. The consumer starts reading as soon as a matching topic is created.',
  });
}
