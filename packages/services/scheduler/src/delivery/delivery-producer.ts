// The transactional producer of one target. A transaction that has written to an unavailable partition cannot
// end until that partition is back, and its transactional id cannot begin another. The other partitions are
// then served with the next id: `moldau-scheduler.T`, `moldau-scheduler.T/1` and so on.
//
// Invariants:
// - Another id is used only while a partition is unavailable. The claim makes that safe (see deliver.ts).
// - A producer that has failed is closed, and is not used again.

import type { Kafka, TransactionalProducer } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { SCHEDULER_GROUP } from '@moldau/protocol/records/schedule';
import { MAX_RECORD_BYTES } from './deliver.ts';
import type { ScheduleReader } from './schedule-reader.ts';
import type { TargetMonitor } from './target-monitor.ts';

/** The index of the transactional id that has no suffix. */
const FIRST_ID = 0;
const MAX_IDS = 64;
/** A transaction must not outlive its timeout of 60 s while a leader is missing. */
const MAX_BLOCK_MS = 10_000;
const DELIVERY_TIMEOUT_MS = 20_000;

type Codec = ScheduleReader['codec'];

interface OpenProducer {
  readonly producer: TransactionalProducer;
  readonly codec: Codec;
  readonly idIndex: number;
}

export class DeliveryProducer {
  readonly #kafka: Kafka;
  readonly #target: string;
  readonly #monitor: TargetMonitor;
  #current: OpenProducer | undefined;
  #idIndex = FIRST_ID;
  /** True if the latest use has failed. */
  #hasFailed = false;

  constructor(kafka: Kafka, target: string, monitor: TargetMonitor) {
    this.#kafka = kafka;
    this.#target = target;
    this.#monitor = monitor;
  }

  /** @throws what `work` throws */
  async use<T>(
    codec: Codec,
    signal: AbortSignal,
    work: (producer: TransactionalProducer) => Promise<T>,
  ): Promise<T> {
    await this.#chooseId(signal);
    const idIndex = this.#idIndex;
    const isReusable = this.#current?.codec === codec && this.#current.idIndex === idIndex;
    if (!isReusable) await this.close();
    this.#current ??= { producer: this.#create(codec), codec, idIndex };
    try {
      return await work(this.#current.producer);
    } catch (error) {
      this.#hasFailed = true;
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    const producer = this.#current?.producer;
    this.#current = undefined;
    await producer?.close();
  }

  async #chooseId(signal: AbortSignal): Promise<void> {
    if (!this.#hasFailed && this.#idIndex === FIRST_ID) return;
    invariant(!this.#hasFailed || this.#current === undefined, 'a producer that has failed is still open');
    const target = await this.#monitor.describe(signal).catch(() => undefined);
    if (target === undefined || target.unavailable.size === 0) this.#idIndex = FIRST_ID;
    else if (this.#hasFailed) this.#idIndex = (this.#idIndex + 1) % MAX_IDS;
    this.#hasFailed = false;
  }

  #create(codec: Codec): TransactionalProducer {
    const suffix = this.#idIndex === FIRST_ID ? '' : `/${this.#idIndex}`;
    return this.#kafka.producer({
      compression: codec,
      transactionalId: `${SCHEDULER_GROUP}.${this.#target}${suffix}`,
      autoCreateTopics: false,
      maxRequestSize: MAX_RECORD_BYTES,
      bufferMemory: MAX_RECORD_BYTES,
      maxBlock: MAX_BLOCK_MS,
      deliveryTimeout: DELIVERY_TIMEOUT_MS,
    });
  }
}
