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
  }
}
