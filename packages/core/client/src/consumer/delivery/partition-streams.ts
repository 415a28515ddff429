// The iterator that `consumer.partitionStreams()` returns. It yields one independent stream per assigned
// partition.

import { checkOptions } from '../../errors/check-options.ts';
import { abortedError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import type { PartitionStream } from '../consumer-api.ts';
import type { ConsumerCore } from '../consumer-core.ts';
import { BatchLoop, type LoopOptions, type RecordBatch, RecordLoop } from './loops.ts';
import { rejectPipe } from './pipe-guard.ts';

const DEFAULT_BATCH_RECORDS = 1000;

type Step = IteratorResult<PartitionStream, undefined>;

const DONE: Step = { done: true, value: undefined };

export class PartitionStreams implements AsyncIterableIterator<PartitionStream, undefined> {
  readonly #core: ConsumerCore;
  readonly #options: LoopOptions;
  readonly #yielded = new WeakSet<AssignedPartition>();
  #resolveWait: (() => void) | undefined;
  #finished = false;

  constructor(core: ConsumerCore, options: LoopOptions) {
    this.#core = core;
    this.#options = options;
    core.watchers.add(this.#wake);
    options.signal?.addEventListener('abort', this.#wake);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<Step> {
    for (;;) {
      const { signal } = this.#options;
      if (signal?.aborted === true) {
        await this.return();
        throw abortedError(signal, 'waiting for partitions');
      }
      const { failure, closed } = this.#core.source;
      if (failure !== undefined && !this.#finished) {
        await this.return();
        throw failure;
      }
      if (this.#finished || closed) return this.return();
      for (const partition of this.#core.assignments.partitions.values()) {
        if (this.#yielded.has(partition) || partition.revoking) continue;
        this.#yielded.add(partition);
        return { done: false, value: this.#stream(partition) };
      }
      await new Promise<void>((resolve) => (this.#resolveWait = resolve));
    }
  }

  async return(): Promise<Step> {
    if (!this.#finished) {
      this.#finished = true;
      this.#core.watchers.delete(this.#wake);
      this.#options.signal?.removeEventListener('abort', this.#wake);
      this.#options.onEnd();
      this.#wake();
    }
    return DONE;
  }

  readonly #wake = (): void => {
    this.#resolveWait?.();
    this.#resolveWait = undefined;
  };

  #stream(partition: AssignedPartition): PartitionStream {
    const core = this.#core;
    const options = this.#options;
    const loop = <T>(
      signal: AbortSignal | undefined,
      create: (delivery: ReturnType<ConsumerCore['createDelivery']>, loopOptions: LoopOptions) => T,
    ): T => {
      const delivery = core.createDelivery(partition);
      const onEnd = (): void => void core.deliveries.delete(delivery);
      return create(delivery, { ...options, signal: signal ?? options.signal, onEnd });
    };
    const stream: PartitionStream = {
      topic: partition.topic,
      partition: partition.partition,
      signal: partition.signal,
      batches: (batchOptions = {}): AsyncIterableIterator<RecordBatch, undefined> => {
        checkOptions('batches()', batchOptions, { max: true, signal: true });
        const { max = DEFAULT_BATCH_RECORDS, signal } = batchOptions;
        return loop(signal, (delivery, loopOptions) => new BatchLoop(delivery, max, loopOptions));
      },
      [Symbol.asyncIterator]: (): AsyncIterator<ConsumerRecord, undefined> => {
        if (options.group !== undefined) rejectPipe(stream);
        return loop(undefined, (delivery, loopOptions) => new RecordLoop(delivery, loopOptions));
      },
    };
    return stream;
  }
}
