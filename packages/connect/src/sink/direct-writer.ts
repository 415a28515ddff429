// Adapts a SinkWriter (which stores each batch immediately) to the BufferingSinkWriter interface (which has
// one buffering writer per partition). The runtime then needs only one code path for all sinks.

import type { TopicPartition } from '@moldau/client';
import type {
  BufferingSinkWriter,
  PartitionWriter,
  SinkWriter,
  RejectRecord,
  SinkRecord,
} from '../connector.ts';
import { bisectBatch } from './bisect-batch.ts';

export function toBufferingWriter(writer: SinkWriter | BufferingSinkWriter): BufferingSinkWriter {
  if ('openPartition' in writer) return writer;
  return {
    openPartition: (_partition: TopicPartition, signal: AbortSignal) =>
      Promise.resolve(new DirectWriter(writer, signal)),
    close: () => writer.close?.(),
  };
}

class DirectWriter implements PartitionWriter {
  readonly position = 0;
  readonly #writer: SinkWriter;
  readonly #signal: AbortSignal;
  #records: readonly SinkRecord[] = [];
  #next = 0;
  #reject: RejectRecord = () => {};

  constructor(writer: SinkWriter, signal: AbortSignal) {
    this.#writer = writer;
    this.#signal = signal;
  }

  put(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<void> {
    this.#records = records;
    this.#next = next;
    this.#reject = reject;
    return Promise.resolve();
  }

  async flush(): Promise<number> {
    if (this.#records.length > 0) {
      // Rejections are reported only after a successful attempt. Otherwise a retry would report them twice.
      const rejected = new Map<SinkRecord, unknown>();
      const attempt = async (records: readonly SinkRecord[]): Promise<void> => {
        const attemptRejections = new Map<SinkRecord, unknown>();
        const reject: RejectRecord = (record, reason) => void attemptRejections.set(record, reason);
        await this.#writer.write(records, { reject, signal: this.#signal });
        for (const [record, reason] of attemptRejections) rejected.set(record, reason);
      };
      await bisectBatch(this.#records, attempt, (record, reason) => rejected.set(record, reason));
      for (const [record, reason] of rejected) this.#reject(record, reason);
      this.#records = [];
    }
    return this.#next;
  }

  discard(): Promise<void> {
    this.#records = [];
    return Promise.resolve();
  }
}
