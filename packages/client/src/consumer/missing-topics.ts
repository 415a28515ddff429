// Errors that a consumer's status reports while subscribed topics do not exist.

import { ErrorCode } from '@moldau/protocol';

import { brokerError, type KafkaError } from '../errors/kafka-error.ts';

export function noTopic(topic: string): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    topic,
    message: 'there is no such topic',
    hint: 'Its records are read as soon as it is made; look whether the name is right.',
  });
}

/** The error for a subscription that has only patterns. */
export function nothingMatches(): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    message: 'no topic matches the patterns',
    hint: 'Those to come are read as soon as they are made; look whether the patterns are right.',
  });
}
