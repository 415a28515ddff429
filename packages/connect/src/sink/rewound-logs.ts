// Opens a sink's partition writers at the point where the destination and the log agree, and reports the
// partitions whose logs have lost records that the sink had received.
//
// Invariant: a writer gets no record before its history has been checked against the log.

import type { Kafka, Logger, TopicPartition } from '@moldau/client';
import { checkPosition, type LogPosition, openLogReader } from '@moldau/client/service';
import { partitionKey } from '@moldau/primitives';
import { type BufferingSinkWriter, ConnectorFailure, RetriableError } from '../connector.ts';
import { DestinationHistory, type LogRewind } from './destination-history.ts';
import type { OpenedWriter } from './partition-pipeline.ts';
import { errorMessage, isRetriableKafkaError } from './retry.ts';

export interface RewoundLogsOptions {
  readonly kafka: Kafka;
  readonly writer: BufferingSinkWriter;
  readonly logger: Logger;
}

export class RewoundLogs {
  readonly #options: RewoundLogsOptions;
  /** The last rewind of each partition. */
  readonly #rewinds = new Map<string, TopicPartition & LogRewind>();
  /** The partitions whose destination has stored a rewind, possibly before this task started. */
  readonly #withStoredRewind = new Set<string>();

  constructor(options: RewoundLogsOptions) {
    this.#options = options;
  }

  get descriptions(): readonly string[] {
    const earlier = Array.from(
      this.#withStoredRewind.difference(this.#rewinds),
      (name) =>
        `The log of ${name} was rewound or recreated earlier. The destination keeps the lost records.`,
    );
    const recent = Array.from(
      this.#rewinds.values(),
      ({ topic, partition, offset, previousOffset }) =>
        `The log of ${topic}-${partition} was rewound or recreated. The sink had reached offset ` +
        `${previousOffset}, and continued at ${offset}. Of the records that the log has lost, the destination ` +
        'keeps those that it had already stored.',
    );
    return [...recent, ...earlier];
  }

  /** @throws RetriableError, ConnectorFailure, or the error of the sink */
  async open(partition: TopicPartition, signal: AbortSignal): Promise<OpenedWriter> {
    const writer = await this.#options.writer.openPartition(partition, signal);
    try {
      const log = openLogReader(this.#options.kafka.cluster, partition, { signal });
      const history = await DestinationHistory.check(writer, log);
      const { rewind, generation } = history;
      if (rewind !== undefined && writer.start === undefined)
        throw new ConnectorFailure(
          `The destination has ${partition.topic}-${partition.partition} up to offset ${writer.position}, ` +
            'but the log was rewound or recreated, and the sink cannot continue. Configure another destination.',
        );
      if (rewind !== undefined) this.report(partition, rewind);
      if (generation > 0) this.#withStoredRewind.add(partitionKey(partition));
      const position = Math.min(writer.position, history.checkedOffset);
      writer.start?.({ position, generation, history: () => history.text });
      return { writer, history };
    } catch (error) {
      await writer.discard();
      throw toSinkError(error);
    }
  }

  /**
   * Reports a rewind before a position that neither the destination nor the group has stored.
   *
   * @throws RetriableError or KafkaError
   */
  async check(partition: TopicPartition, read: LogPosition, signal: AbortSignal): Promise<void> {
    try {
      const log = openLogReader(this.#options.kafka.cluster, partition, { signal });
      const { outcome, position } = await checkPosition(log, read);
      if (outcome !== 'intact')
        this.report(partition, { offset: position.offset, previousOffset: read.offset });
    } catch (error) {
      throw toSinkError(error);
    }
  }

  /** The consumer and the destination can find the same rewind, which is logged once. */
  report({ topic, partition }: TopicPartition, rewind: LogRewind): void {
    const fields = { topic, partition, ...rewind };
    const known = this.#rewinds.get(partitionKey(fields));
    if (known?.offset === rewind.offset && known.previousOffset >= rewind.previousOffset) return;
    this.#rewinds.set(partitionKey(fields), fields);
    this.#options.logger.warn(
      { event: 'sink.log_rewound', ...fields },
      'the log was rewound or recreated, continuing with its new records',
    );
  }
}

function toSinkError(error: unknown): unknown {
  return isRetriableKafkaError(error) ? new RetriableError(errorMessage(error), { cause: error }) : error;
}
