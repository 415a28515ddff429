// Counts the produce and fetch traffic of one topic in this process. Every Partition of the topic refers to
// the same object, so a request needs no lookup by topic name. The counts survive leader changes, and are
// discarded with the topic.
import { ErrorCode } from '@moldau/protocol';
import type { BrokerCollection } from './catalog.ts';

/** Errors that indicate a fault of the broker. As in Kafka, client errors and redirects are not failures. */
const isBrokerFailure = (error: ErrorCode): boolean =>
  error === ErrorCode.KAFKA_STORAGE_ERROR || error === ErrorCode.UNKNOWN_SERVER_ERROR;

export class TopicTraffic {
  bytesIn = 0;
  messagesIn = 0;
  bytesOut = 0;
  bytesRejected = 0;
  produceRequests = 0;
  failedProduceRequests = 0;
  fetchRequests = 0;
  failedFetchRequests = 0;
  /** Undefined until the topic validates a batch. */
  schemaValidation: SchemaValidationCounts | undefined;

  /** Counts the outcome of producing a batch of `bytes` bytes to one partition. */
  recordProduce(error: ErrorCode, bytes: number): void {
    this.produceRequests += 1;
    if (isBrokerFailure(error)) this.failedProduceRequests += 1;
    if (error === ErrorCode.MESSAGE_TOO_LARGE || error === ErrorCode.RECORD_LIST_TOO_LARGE)
      this.bytesRejected += bytes;
  }

  /** Counts the outcome of fetching from one partition. */
  recordFetch(error: ErrorCode, bytes: number): void {
    this.fetchRequests += 1;
    this.bytesOut += bytes;
    if (isBrokerFailure(error) || error === ErrorCode.CORRUPT_MESSAGE) this.failedFetchRequests += 1;
  }

  /**
   * @param isLed true if this process leads a partition of the topic. The topic then reports its byte and
   *   record counts even while they are 0, so that `rate()` sees its first traffic.
   */
  collect(out: BrokerCollection, topic: string, isLed: boolean): void {
    const isActive = this.bytesIn + this.produceRequests + this.fetchRequests > 0;
    if (!isActive && !isLed) return;
    out.set('kafka_server_brokertopicmetrics_bytesin_total', this.bytesIn, topic);
    out.set('kafka_server_brokertopicmetrics_messagesin_total', this.messagesIn, topic);
    out.set('kafka_server_brokertopicmetrics_bytesout_total', this.bytesOut, topic);
    if (!isActive) return;
    out.set('kafka_server_brokertopicmetrics_bytesrejected_total', this.bytesRejected, topic);
    out.set('kafka_server_brokertopicmetrics_totalproducerequests_total', this.produceRequests, topic);
    out.set('kafka_server_brokertopicmetrics_failedproducerequests_total', this.failedProduceRequests, topic);
    out.set('kafka_server_brokertopicmetrics_totalfetchrequests_total', this.fetchRequests, topic);
    out.set('kafka_server_brokertopicmetrics_failedfetchrequests_total', this.failedFetchRequests, topic);
    this.schemaValidation?.collect(out, topic);
  }
}

/** The results of schema validation for one topic. */
export class SchemaValidationCounts {
  records = 0;
  readonly uncheckedBatches = { retry: 0, skip: 0 };
  /** The monotonic times of the topic's latest log lines. */
  violationLoggedMs = Number.NEGATIVE_INFINITY;
  unavailableLoggedMs = Number.NEGATIVE_INFINITY;
  /** Keyed by part, reason and action, which each have a few fixed values. */
  readonly #violations = new Map<string, number>();

  addViolations(part: string, reason: string, action: string, count: number): void {
    const key = `${part} ${reason} ${action}`;
    this.#violations.set(key, (this.#violations.get(key) ?? 0) + count);
  }

  collect(out: BrokerCollection, topic: string): void {
    out.set('moldau_schema_validation_records_total', this.records, topic);
    for (const [action, count] of Object.entries(this.uncheckedBatches))
      out.set('moldau_schema_validation_unchecked_batches_total', count, topic, action);
    for (const [key, count] of this.#violations) {
      const [part, reason, action] = key.split(' ') as [string, string, string];
      out.set('moldau_schema_validation_failures_total', count, topic, part, reason, action);
    }
  }
}
