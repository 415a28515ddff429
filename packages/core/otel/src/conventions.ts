// Attribute and metric names from OpenTelemetry's semantic conventions for messaging and Kafka (1.45). They
// are not stable yet, so they are copied here, as the conventions package recommends.

export const SYSTEM = 'messaging.system.name';
export const KAFKA = 'kafka';
export const OPERATION_NAME = 'messaging.operation.name';
export const OPERATION_TYPE = 'messaging.operation.type';
export const DESTINATION = 'messaging.destination.name';
export const PARTITION = 'messaging.destination.partition.id';
export const GROUP = 'messaging.consumer.group.name';
export const CLIENT_ID = 'messaging.client.id';
export const BODY_SIZE = 'messaging.message.body.size';
export const KEY = 'kafka.message.key';
export const TOMBSTONE = 'kafka.message.tombstone';
export const OFFSET = 'kafka.offset';
export const ERROR_TYPE = 'error.type';

export const OPERATION_DURATION = 'messaging.client.operation.duration';
export const PROCESS_DURATION = 'messaging.process.duration';
export const SENT_MESSAGES = 'messaging.client.sent.messages';
export const CONSUMED_MESSAGES = 'messaging.client.consumed.messages';
/** The recommended histogram buckets for durations, in seconds. */
export const DURATION_BUCKETS: number[] = [
  0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10,
];
