// The iterator behind `consumer.partitionStreams()`. It yields one independent stream per assigned partition.

import type { ConsumerRecord } from '../../record.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import type { PartitionStream } from '../consumer-api.ts';
import type { ConsumerCore } from '../consumer-core.ts';
import { aborted } from '../../errors/kafka-error.ts';
import { BatchLoop, type RecordBatch } from './batch-loop.ts';
import { RecordLoop, type LoopOptions } from './record-loop.ts';

const DEFAULT_BATCH = 1000;

type Step = IteratorResult<PartitionStream, undefined>;

const DONE: Step = { done: true, value: undefined };

export class PartitionStreams implements AsyncIterableIterator<PartitionStream, undefined> {
  readonly #core: ConsumerCore;
  readonly #options: LoopOptions;
  readonly #given = new WeakSet<AssignedPartition>();
  #waiting: (() => void) | undefined;
  #over = false;

  constructor(core: ConsumerCore, options: LoopOptions) {
    this.#core = core;
    this.#options = options;
    core.watchers.add(this.#look);
    options.signal?.addEventListener('abort', this.#look);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<Step> {
    for (;;) {
      const { signal } = this.#options;
      if (signal?.aborted === true) {
        await this.return();
        throw aborted(signal, 'waiting for partitions');
      }
      const { failure, closed } = this.#core.source;
      if (failure !== undefined && !this.#over) {
        await this.return();
        throw failure;
      }
      if (this.#over || closed) return this.return();
      for (const partition of this.#core.assignments.partitions.values()) {
        if (this.#given.has(partition) || partition.revoking) continue;
        this.#given.add(partition);
        return { done: false, value: this.#stream(partition) };
      }
      await new Promise<void>((resolve) => (this.#waiting = resolve));
    }
  }

  async return(): Promise<Step> {
    if (!this.#over) {
      this.#over = true;
      this.#core.watchers.delete(this.#look);
      this.#options.signal?.removeEventListener('abort', this.#look);
      this.#options.ended();
      this.#look();
    }
    return DONE;
  }

  readonly #look = (): void => {
    this.#waiting?.();
    this.#waiting = undefined;
  };

  #stream(partition: AssignedPartition): PartitionStream {
    const core = this.#core;
    const options = this.#options;
    const loop = <T>(
      signal: AbortSignal | undefined,
      make: (delivery: ReturnType<ConsumerCore['deliver']>, own: LoopOptions) => T,
    ): T => {
      const delivery = core.deliver(partition);
      const ended = (): void => void core.deliveries.delete(delivery);
      return make(delivery, { ...options, signal: signal ?? options.signal, ended });
    };
    return {
      topic: partition.topic,
      partition: partition.partition,
      signal: partition.signal,
      batches: ({ max = DEFAULT_BATCH, signal } = {}): AsyncIterableIterator<RecordBatch, undefined> =>
        loop(signal, (delivery, own) => new BatchLoop(delivery, max, own)),
      [Symbol.asyncIterator]: (): AsyncIterator<ConsumerRecord, undefined> =>
        loop(undefined, (delivery, own) => new RecordLoop(delivery, own)),
    };
  }
}
