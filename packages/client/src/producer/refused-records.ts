// Errors for records that never reach a batch.

import { clientError, KafkaError } from '../errors/kafka-error.ts';

/** Creates the error for a missing topic or record, which only untyped callers can pass. */
export function invalidSendError(topic: unknown, record: unknown): KafkaError {
  if (topic === undefined || topic === null)
    return clientError('INVALID_ARGUMENT', `the topic is ${String(topic)}`, {
      hint: 'Pass a topic name or the result of `topic(...)`.',
    });
  return clientError('INVALID_ARGUMENT', `the record is ${record === null ? 'null' : typeof record}`, {
    hint: 'Pass an object such as `{ key, value }`.',
  });
}

export function unknownPartitionError(topic: string, partitions: number, partition: number): KafkaError {
  return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
    message: `the topic has ${partitions} partitions`,
    errorCode: 3,
    topic,
    partition,
    hint: 'Partitions are numbered from 0. Add more with `moldau topics add-partitions`.',
  });
}

export function topicError(topic: string, error: unknown): KafkaError {
  if (!(error instanceof KafkaError))
    return clientError('INVALID_STATE', String(error), { topic, cause: error });
  if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') return error;
  return new KafkaError(error.code, {
    message: 'the topic does not exist',
    errorCode: 3,
    topic,
    cause: error,
    hint: 'Create it first. Either auto.create.topics.enable is off, or the brokers may not auto-create this topic.',
  });
}

export function producerClosedError(reason: string): KafkaError {
  return clientError('CLOSED', reason, { fatal: true });
}

/** Creates the error for a `send()` after `close()`. That record is certainly not stored. */
export function sendAfterCloseError(): KafkaError {
  return clientError('CLOSED', 'the record was not sent because the producer is closed', {
    fatal: true,
    hint: 'Stop sending before you close the producer or its client.',
  });
}
