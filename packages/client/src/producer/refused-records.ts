// Errors for records that never reach a batch.

import { clientError, KafkaError } from '../errors/kafka-error.ts';

/** Creates the error for a missing topic or record, which only untyped callers can pass. */
export function misused(topic: unknown, record: unknown): KafkaError {
  if (topic === undefined || topic === null)
    return clientError('INVALID_ARGUMENT', `the topic to send to is ${String(topic)}`, {
      hint: 'It is a name, or what `topic(...)` made.',
    });
  return clientError('INVALID_ARGUMENT', `the record is ${record === null ? 'null' : typeof record}`, {
    hint: 'It is an object such as `{ key, value }`.',
  });
}

export function noPartition(topic: string, partitions: number, partition: number): KafkaError {
  return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
    message: `the topic has ${partitions} partitions`,
    errorCode: 3,
    topic,
    partition,
    hint: 'Partitions are numbered from 0; `moldau topics add-partitions` makes more.',
  });
}

export function topicError(topic: string, error: unknown): KafkaError {
  if (!(error instanceof KafkaError))
    return clientError('INVALID_STATE', String(error), { topic, cause: error });
  if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') return error;
  return new KafkaError(error.code, {
    message: 'no broker knows the topic',
    errorCode: 3,
    topic,
    cause: error,
    hint: 'Create it first: the brokers do not make topics by themselves (auto.create.topics.enable is off), or may not make this one.',
  });
}

export function closedError(why: string): KafkaError {
  return clientError('CLOSED', why, { fatal: true });
}

/** Creates the error for a `send()` after `close()`. That record is certainly not stored. */
export function sentTooLate(): KafkaError {
  return clientError('CLOSED', 'the producer is closed: the record was not sent', {
    fatal: true,
    hint: 'End what sends before you close the producer or its client.',
  });
}
