// Sends one batch to the leader of the schemas topic's only partition. The client's producer cannot be used,
// because it hides the sequence numbers.

import { type Kafka, KafkaError } from '@moldau/client';
import type { StateTopic } from '@moldau/client/service';
import { ErrorCode, errorMessage, errorName } from '@moldau/protocol';
import { newProduceRequest, produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { UpdateRejectedError, UpdateTooLargeError } from './schema-log.ts';

const PRODUCE = { request: produceRequest, response: produceResponse };
/** The last version of Produce that identifies a topic by its name. */
const TOPIC_NAME_VERSION = 12;
/** The errors with which a leader rejects a write token. */
const TOKEN_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
  ErrorCode.DUPLICATE_SEQUENCE_NUMBER,
  ErrorCode.INVALID_PRODUCER_EPOCH,
  ErrorCode.UNKNOWN_PRODUCER_ID,
]);

/**
 * Resolves when the leader has accepted the batch or rejected its token. Only reading the log shows whether
 * the batch is stored, because the leader acknowledges any batch with the same sequence numbers.
 *
 * @param deadline the time of the monotonic clock until which transient failures are retried
 * @throws UpdateRejectedError, StaleStateError or KafkaError
 */
export function appendBatch(
  { cluster }: Kafka,
  topic: StateTopic,
  records: Uint8Array,
  deadline: number,
): Promise<void> {
  return topic.withLeader(0, deadline, async ({ id, options }) => {
    const request = newProduceRequest({
      transactionalId: null,
      acks: -1,
      timeoutMs: options.timeout,
      topicData: [{ name: topic.name, topicId: topic.id!, partitionData: [{ index: 0, records }] }],
    });
    const { message } = await cluster.request(id, PRODUCE, request, {
      ...options,
      maxVersion: TOPIC_NAME_VERSION,
    });
    const result = message.responses[0]?.partitionResponses[0];
    const errorCode = result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
    if (errorCode === ErrorCode.NONE || TOKEN_ERRORS.has(errorCode)) return;
    if (errorCode === ErrorCode.MESSAGE_TOO_LARGE)
      throw new UpdateTooLargeError(
        `The change needs ${records.length} bytes, which exceeds max.message.bytes of the topic ${topic.name}.`,
      );
    if (errorCode === ErrorCode.POLICY_VIOLATION)
      throw new UpdateRejectedError(
        `The registry is read-only. ${result?.errorMessage ?? errorMessage(errorCode)}`,
      );
    throw new KafkaError(errorName(errorCode), {
      errorCode,
      message: errorMessage(errorCode),
      topic: topic.name,
    });
  });
}
