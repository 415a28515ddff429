// A fixture that runs `exactlyOnce()` over a fake source and producer, with injectable failures, and logs
// every call.

import assert from 'node:assert/strict';
import { setImmediate as settled } from 'node:timers/promises';

import { SimulatedClock } from '@moldau/runtime/simulated';

import type {
  OwnedPartition,
  RawRecord,
  RecordSource,
  SkippedRecord,
  FetchedRecords,
} from '../../src/consumer/record-source.ts';
import { createLogger } from '../../src/diagnostics/logger.ts';
import type { ExactlyOnceOptions } from '../../src/exactly-once/exactly-once-options.ts';
import { exactlyOnce } from '../../src/exactly-once/exactly-once.ts';
import { KafkaError } from '../../src/errors/kafka-error.ts';
import type { Transaction } from '../../src/producer/transaction/transactional-producer.ts';
import type { ConsumerRecord, Headers } from '../../src/record.ts';

const METADATA = { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null };

export class ExactlyOnceFixture {
  readonly log: string[] = [];
  /** The offsets reported to the source as committed. */
  readonly committed: string[] = [];
  autoCommit = true;
  /** Number of idle commits. */
  idleCommits = 0;
  readonly clock = new SimulatedClock();
  readonly stop = new AbortController();
  readonly queue: (FetchedRecords | KafkaError)[] = [];
  readonly undecodable = new Map<KafkaError, SkippedRecord>();
  wake: () => void = () => {};
  revoke: ((partitions: readonly OwnedPartition[], deadline: AbortSignal) => Promise<void>) | undefined;
  /** Errors for the next commits. */
  commitErrors: unknown[] = [];
  /** Errors for the next sends. */
  sendErrors: unknown[] = [];
  handler: (records: readonly ConsumerRecord[], tx: Transaction) => unknown = () => {};
  result: Promise<unknown> = Promise.resolve();

  start(options: Partial<ExactlyOnceOptions> = {}): this {
    const source = {
      poll: async (_max: number, signal?: AbortSignal) => {
        while (this.queue.length === 0) {
          signal?.throwIfAborted();
          await new Promise<void>((resolve) => {
            this.wake = resolve;
            signal?.addEventListener('abort', () => resolve(), { once: true });
          });
        }
        return this.#shift();
      },
      tryPoll: () => this.#shift(),
      raw: (record: ConsumerRecord) => record as RawRecord,
      skip: (error: KafkaError) => this.undecodable.get(error),
      rewind: (partition: OwnedPartition, offset: number) =>
        this.log.push(`rewind ${partition.partition} ${offset}`),
      done: () => assert.fail('offsets must be committed only by transactions'),
      suspendAutoCommit: async () => {
        this.autoCommit = false;
        return () => (this.autoCommit = true);
      },
      commit: async () => void this.idleCommits++,
      committed: (partition: OwnedPartition, next: number) =>
        this.committed.push(`${partition.partition}:${next}`),
      onRevoke: (listener: NonNullable<ExactlyOnceFixture['revoke']>) => {
        this.revoke = listener;
        return () => {};
      },
    } as unknown as RecordSource;
    const transaction = async <T>(
      body: (tx: Transaction) => Promise<T> | T,
      transactionOptions?: { readonly signal?: AbortSignal | undefined },
    ): Promise<T> => {
      const tx = {
        send: async (
          topic: string,
          { headers }: { readonly headers: readonly (readonly [string, string])[] },
        ) => {
          const failure = this.sendErrors.shift();
          if (failure !== undefined) throw failure;
          const header = (name: string): string | undefined =>
            headers.findLast(([key]) => key === `moldau.dlt.${name}`)?.[1];
          this.log.push(
            `send ${topic} ${header('partition')}:${header('offset')} ${header('error.message')} #${header('attempts')}`,
          );
        },
        sendOffsets: async (_: unknown, offsets: readonly { partition: number; offset: number }[]) =>
          this.log.push(`offsets ${offsets.map((entry) => `${entry.partition}:${entry.offset}`).join(' ')}`),
      } as unknown as Transaction;
      const cancelled = new Promise<never>((_, reject) =>
        transactionOptions?.signal?.addEventListener('abort', () => reject(new KafkaError('ABORTED')), {
          once: true,
        }),
      );
      try {
        const value = await Promise.race([Promise.resolve(body(tx)), cancelled]);
        const failure = this.commitErrors.shift();
        if (failure !== undefined) throw failure;
        this.log.push('commit');
        return value;
      } catch (error) {
        this.log.push('abort');
        throw error;
      }
    };
    this.result = exactlyOnce(
      { source, groupMetadata: METADATA },
      {
        producer: { transaction },
        maxWait: 10,
        signal: this.stop.signal,
        retry: { attempts: 2, backoff: { initial: 50 } },
        ...options,
      },
      (records, tx) => this.handler(records, tx),
      {
        clock: this.clock,
        logger: createLogger(() => {}),
        random: { integer: (bound) => bound / 2, bytes: (count) => new Uint8Array(count) },
      },
    ).then(
      () => 'ended',
      (error: unknown) => error,
    );
    return this;
  }

  pushUndecodable(partition: FakePartition, offset: number): void {
    const error = new KafkaError('DESERIALIZATION_FAILED', { message: 'not JSON' });
    const record = createRecord(partition, offset) as RawRecord;
    this.undecodable.set(error, { partition, record, nextOffset: offset + 1 });
    this.queue.push(error);
    this.wake();
  }

  async push(partition: OwnedPartition, ...offsets: readonly number[]): Promise<void> {
    const records = offsets.map((offset) => createRecord(partition, offset));
    this.queue.push({ partition, records, nextOffset: offsets.at(-1)! + 1, highWatermark: 100 });
    this.wake();
    await settled();
  }

  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
    await settled();
    await settled();
  }

  #shift(): FetchedRecords | undefined {
    const next = this.queue.shift();
    if (next instanceof KafkaError) throw next;
    return next;
  }
}

export class FakePartition implements OwnedPartition {
  readonly topic = 'in';
  readonly partition: number;
  readonly controller = new AbortController();
  readonly signal = this.controller.signal;

  constructor(partition: number) {
    this.partition = partition;
  }
}

function createRecord({ partition }: OwnedPartition, offset: number): ConsumerRecord {
  const headers = [] as unknown as Headers;
  return { topic: 'in', partition, offset, timestamp: 0, key: null, value: null, headers, leaderEpoch: 0 };
}
