// Adapts a SinkWriter (which stores each batch immediately) to the BufferingSinkWriter interface (which has
// one buffering writer per partition). The runtime then needs only one code path for all sinks.

import type { TopicPartition } from '@moldau/client';
import {
  type BufferingSinkWriter,
  type InsertTracker,
  type LostRecords,
  type PartitionWriter,
  type RejectRecord,
  type SinkRecord,
  type SinkWriter,
  type UndoneInserts,
  uniqueOffset,
  type WriterStart,
} from './writer-api.ts';
import { bisectBatch } from './bisect-batch.ts';

export function toBufferingWriter(writer: SinkWriter | BufferingSinkWriter): BufferingSinkWriter {
  if ('openPartition' in writer) return writer;
  return {
    async openPartition(partition, signal) {
      await writer.acquire?.(partition, signal);
      return new DirectWriter(writer, partition, await writer.histories?.read(partition, signal), signal);
    },
    undoesInserts: writer.trackInserts !== undefined,
    findWarning: () => writer.findWarning?.(),
    close: () => writer.close?.(),
  };
}

class DirectWriter implements PartitionWriter {
  readonly position = 0;
  history: string | undefined;
  readonly #writer: SinkWriter;
  readonly #partition: TopicPartition;
  readonly #signal: AbortSignal;
  readonly #inserts: InsertTracker | undefined;
  #start: WriterStart | undefined;
  #records: readonly SinkRecord[] = [];
  #next = 0;
  #reject: RejectRecord = () => {};

  constructor(
    writer: SinkWriter,
    partition: TopicPartition,
    history: string | undefined,
    signal: AbortSignal,
  ) {
    this.#writer = writer;
    this.#partition = partition;
    this.history = history;
    this.#signal = signal;
    this.#inserts = writer.trackInserts?.(partition, signal);
  }

  start(start: WriterStart): void {
    this.#start = start;
  }

  async undoInserts(lost: LostRecords): Promise<UndoneInserts | undefined> {
    await this.#storeHistory(lost.resumeOffset);
    return await this.#inserts?.undo(lost, this.#start!.generation);
  }

  put(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<void> {
    this.#records = records;
    this.#next = next;
    this.#reject = reject;
    return Promise.resolve();
  }

  async flush(): Promise<number> {
    if (this.#records.length > 0) {
      await this.#inserts?.add(this.#records, this.#start?.generation ?? 0);
      await this.#storeHistory(this.#next);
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

  /** The history is stored first, so that it covers every record that the destination can have. */
  async #storeHistory(offset: number): Promise<void> {
    const { histories } = this.#writer;
    if (histories === undefined || this.#start === undefined) return;
    const text = this.#start.history();
    if (text === this.history) return;
    const version = uniqueOffset({ generation: this.#start.generation, offset });
    await histories.write(this.#partition, { text, version }, this.#signal);
    this.history = text;
  }

  discard(): Promise<void> {
    this.#records = [];
    return Promise.resolve();
  }
}
