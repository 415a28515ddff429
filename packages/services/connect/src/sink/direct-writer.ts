// Adapts a SinkWriter (which stores each batch immediately) to the BufferingSinkWriter interface (which has
// one buffering writer per partition). The runtime then needs only one code path for all sinks.

import type { TopicPartition } from '@moldau/client';
import { RewindError } from '../api/connector.ts';
import type {
  BufferingSinkWriter,
  InsertTracker,
  LostRecords,
  PartitionWriter,
  ProbeEffect,
  RejectRecord,
  SinkRecord,
  SinkWriter,
  UndoneInserts,
  WriterStart,
} from '../api/writer-api.ts';
import { bisectBatch } from '../toolkit/bisect-batch.ts';
import { OverloadError, RequestLimit } from '../toolkit/request-limit.ts';

export function toBufferingWriter(writer: SinkWriter | BufferingSinkWriter): BufferingSinkWriter {
  if ('openPartition' in writer) return writer;
  const limit = new RequestLimit();
  return {
    async openPartition(partition, signal, ownership) {
      const { histories, destinations } = writer;
      if (ownership?.cluster) await destinations?.claim(partition.topic, ownership.cluster, signal);
      if (histories !== undefined && ownership !== undefined) {
        await histories.update(partition, ownership.claim, signal);
        // An older copy of the cluster must not fence the real task.
        if (writer.acquire !== undefined) await ownership.verify(await histories.read(partition, signal));
      }
      await writer.acquire?.(partition, signal);
      return new DirectWriter({ writer, limit }, partition, await histories?.read(partition, signal), signal);
    },
    storesHistory: writer.histories !== undefined,
    undoesInserts: writer.trackInserts !== undefined,
    findWarning: () => writer.findWarning?.(),
    close: () => writer.close?.(),
  };
}

class DirectWriter implements PartitionWriter {
  readonly position = 0;
  history: string | undefined;
  readonly #writer: SinkWriter;
  readonly #limit: RequestLimit;
  readonly #partition: TopicPartition;
  readonly #signal: AbortSignal;
  readonly #inserts: InsertTracker | undefined;
  #start: WriterStart | undefined;
  #records: readonly SinkRecord[] = [];
  /** How many of the records are stored or rejected. A retry continues after them. */
  #written = 0;
  #next = 0;
  /** The offset after the last batch that was written completely. */
  #writtenEnd: number | undefined;
  #reject: RejectRecord = () => {};

  constructor(
    { writer, limit }: { readonly writer: SinkWriter; readonly limit: RequestLimit },
    partition: TopicPartition,
    history: string | undefined,
    signal: AbortSignal,
  ) {
    this.#writer = writer;
    this.#limit = limit;
    this.#partition = partition;
    this.history = history;
    this.#signal = signal;
    this.#inserts = writer.trackInserts?.(partition, signal);
  }

  start(start: WriterStart): void {
    this.#start = start;
  }

  async undoInserts(lost: LostRecords): Promise<UndoneInserts | undefined> {
    await this.#storeHistory();
    return await this.#inserts?.undo(lost, this.#start!.baseVersion);
  }

  put(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<void> {
    this.#records = records;
    this.#written = 0;
    this.#next = next;
    this.#reject = reject;
    return Promise.resolve();
  }

  async flush(_force: boolean, onProgress?: (written: number) => void): Promise<number> {
    await this.#writeBatch(onProgress);
    if (this.#writer.histories !== undefined && this.#next > (this.#writtenEnd ?? 0)) {
      // The text changes only while the destination gets its records again, as after a reset.
      const format = (writtenEnd?: number) => this.#start?.history(this.position, writtenEnd);
      if (format(this.#next) !== format(this.#writtenEnd)) await this.#storeHistory(this.#next);
      this.#writtenEnd = this.#next;
    }
    return this.#next;
  }

  /** Only a write shows what such a destination accepts. With `histories`, its ids make a repetition safe. */
  async probe(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<ProbeEffect> {
    await this.put(records, next, reject);
    await this.#writeBatch();
    return this.#writer.histories === undefined ? 'stored' : 'repeatable';
  }

  async #writeBatch(onProgress?: (written: number) => void): Promise<void> {
    if (this.#records.length === 0) return;
    await this.#storeHistory();
    await this.#inserts?.add(this.#records, this.#start?.baseVersion ?? 0n);
    await this.#writeRemaining(onProgress);
    this.#records = [];
  }

  async #writeRemaining(onProgress?: (written: number) => void): Promise<void> {
    let hasProgressed = false;
    while (this.#written < this.#records.length) {
      const part = this.#records.slice(this.#written, this.#written + this.#limit.records);
      try {
        await this.#write(part);
        this.#limit.onSuccess(part.length);
        this.#written += part.length;
        hasProgressed = true;
        onProgress?.(this.#written);
      } catch (error) {
        if (!(error instanceof OverloadError)) throw error;
        this.#limit.onOverload(part.length);
        // Trying a larger request must not use up `max.retries`.
        if (!hasProgressed) throw error;
        hasProgressed = false;
      }
    }
  }

  async #write(part: readonly SinkRecord[]): Promise<void> {
    // Rejections are reported only after a successful attempt. Otherwise a retry would report them twice.
    const rejected = new Map<SinkRecord, unknown>();
    const attempt = async (records: readonly SinkRecord[]): Promise<void> => {
      const attemptRejections = new Map<SinkRecord, unknown>();
      const reject: RejectRecord = (record, reason) => void attemptRejections.set(record, reason);
      await this.#writer.write(records, {
        reject,
        signal: this.#signal,
        checkOwner: () => this.#storeHistory(),
      });
      for (const [record, reason] of attemptRejections) rejected.set(record, reason);
    };
    await bisectBatch(part, attempt, (record, reason) => rejected.set(record, reason));
    for (const [record, reason] of rejected) this.#reject(record, reason);
  }

  /**
   * The history is stored first, so that it covers every record that the destination can have. A retry
   * checks it again, because another cluster can have taken over meanwhile.
   */
  async #storeHistory(writtenEnd = this.#writtenEnd): Promise<void> {
    const { histories } = this.#writer;
    if (histories === undefined || this.#start === undefined) return;
    const text = this.#start.history(this.position, writtenEnd);
    const replace = (stored: string | undefined): string | undefined => {
      if (stored === text) return undefined;
      if (stored === undefined || stored === this.history) return text;
      throw new RewindError('Another worker has written records of this partition.');
    };
    await histories.update(this.#partition, replace, this.#signal);
    this.history = text;
  }

  discard(): Promise<void> {
    this.#records = [];
    return Promise.resolve();
  }
}
