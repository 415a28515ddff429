// The applications of the cluster that is writable: producers, transactions and consumer groups.
//
// Invariants:
// - Every value is unique, and begins with the name of the cluster that first stored it.
// - A write fails only during a fault of that cluster, or shortly after it.
import type { Kafka, Producer, Transaction, TransactionalProducer } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import type { ApplicationProcess } from '../application-process.ts';
import { formatError, type Journal } from '../applications/journal.ts';
import { pick } from '../applications/plan.ts';
import { MINUTE, SECOND, type World } from '../world.ts';
import { COMPACTED, type Logs, nameOf, toText } from './logs.ts';
import type { Side, TopicPartition } from './side.ts';

/** The topic of the consumer group. It gets no new partitions, which a consumer would notice only late. */
export const CONSUMED = 'orders';
export const TRANSACTION_TIMEOUT_MS = 20 * SECOND;
const GROUP = 'reader';
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const ABORT = new Error('the application aborts');

export interface Acknowledged extends TopicPartition {
  readonly offset: number;
  readonly value: string | null;
  readonly atMs: number;
}

export class Workload {
  readonly acknowledged: Acknowledged[] = [];
  /** The partitions to write to. */
  partitions: readonly TopicPartition[];
  /** A write that begins before this monotonic time may fail. */
  disturbedUntilMs = 0;
  readonly #world: World;
  readonly #side: Side;
  readonly #journal: Journal;
  readonly #prefix: string;
  readonly #process: ApplicationProcess;
  readonly #kafka: Kafka;
  readonly #producer: Producer;
  readonly #consumer: ReturnType<Kafka['consumer']>;
  readonly #consumed = new Set<string | null>();
  /** The offsets of all groups when this cluster became writable. */
  readonly #initialOffsets: ReadonlyMap<string, number>;
  #transactional: TransactionalProducer | undefined;
  #writing: Promise<void> = Promise.resolve();
  #count = 0;

  constructor(
    world: World,
    side: Side,
    journal: Journal,
    start: { round: number; partitions: readonly TopicPartition[]; offsets: ReadonlyMap<string, number> },
  ) {
    [this.#world, this.#side, this.#journal] = [world, side, journal];
    this.#prefix = `${side.name}.${start.round}`;
    this.partitions = start.partitions;
    this.#initialOffsets = start.offsets;
    this.#process = world.spawn(`${side.name}-application`, side.brokers);
    this.#kafka = this.#process.connect();
    this.#producer = this.#kafka.producer();
    const options = { group: GROUP, topics: [CONSUMED], from: 'earliest', onOffsetReset: () => {} } as const;
    this.#consumer = this.#kafka.consumer(options);
    const handler = (record: TopicPartition & { offset: number; value: Uint8Array | null }): void => {
      this.#consumed.add(toText(record.value));
      if (record.offset < this.#initialOffset(record))
        journal.fail(`a group repeats a committed record: ${nameOf(record)}@${record.offset}`);
    };
    this.#consumer
      .run({ handler })
      .catch((error: unknown) => journal.fail(`the consumer failed: ${formatError(error)}`, error));
  }

  /** Queues some writes, which continue during the next fault. */
  writeSome(): void {
    const { random, clock } = this.#world;
    const [send, transact] = [() => this.#send(), () => this.#transact()];
    const writes = [send, send, transact, transact, () => this.#commit()];
    for (let count = 2 + random.integer(8); count > 0; count--) {
      const [write, pauseMs] = [pick(random, writes), random.integer(pick(random, [10, 600]))];
      this.#writing = this.#writing.then(async () => {
        const startMs = clock.monotonic();
        await write().catch((error: unknown) => {
          if (startMs < this.disturbedUntilMs) this.#journal.note(`write failed: ${formatError(error)}`);
          else this.#journal.fail(`a write failed without a fault: ${formatError(error)}`, error);
        });
        await this.#process.sleep(pauseMs);
      });
    }
  }

  /** Waits for the queued writes. */
  drain(): Promise<void> {
    return this.#world.within(10 * MINUTE, this.#writing);
  }

  /** Kills a producer in the middle of a transaction, which stays open until its timeout. */
  async abandonTransaction(): Promise<void> {
    const process = this.#world.spawn('abandoning', this.#side.brokers);
    const options = { transactionalId: 'abandoned', transactionTimeout: TRANSACTION_TIMEOUT_MS };
    const written = Promise.withResolvers<void>();
    process
      .connect()
      .producer(options)
      .transaction(async (transaction) => {
        await this.#sendTo(transaction);
        written.resolve();
        await new Promise(() => {});
      })
      .catch(written.reject);
    await this.#world.within(2 * MINUTE, written.promise);
    process.kill();
  }

  /** Returns a record that the consumer group is owed, and has not received. */
  findUnconsumed(logs: Logs): string | undefined {
    for (const log of logs.values()) {
      if (log.topic !== CONSUMED) continue;
      const from = Math.max(log.start, this.#initialOffset(log));
      const owed = log.visible.find(({ offset, value }) => offset >= from && !this.#consumed.has(value));
      if (owed !== undefined) return `a group skips a record: ${nameOf(log)}@${owed.offset}`;
    }
    return undefined;
  }

  /** Checks that the logs have every acknowledged record that was not deleted or compacted. */
  checkStored(logs: Logs): void {
    for (const { offset, value, ...at } of this.acknowledged) {
      const log = logs.get(partitionKey(at))!;
      if (at.topic === COMPACTED || offset < log.start || offset >= log.stable) continue;
      if (!log.visible.some((each) => each.offset === offset && each.value === value))
        throw new Error(`an acknowledged record is missing: ${nameOf(at)}@${offset}`);
    }
  }

  async stop(): Promise<void> {
    await this.drain();
    await this.#world.within(2 * MINUTE, this.#consumer.close());
    this.kill();
  }

  kill(): void {
    this.#process.kill();
  }

  #initialOffset(at: TopicPartition): number {
    return this.#initialOffsets.get(`${GROUP} ${nameOf(at)}`) ?? 0;
  }

  #sendTo(producer: Producer | Transaction): Promise<Acknowledged[]> {
    const { random, clock } = this.#world;
    const send = async (): Promise<Acknowledged> => {
      const { topic, partition } = pick(random, this.partitions);
      const isTombstone = topic === COMPACTED && random.chance(0.25);
      const value = isTombstone ? null : `${this.#prefix}.${++this.#count}`;
      const { offset } = await producer.send(topic, { partition, key: pick(random, KEYS), value });
      return { topic, partition, offset, value, atMs: clock.now() };
    };
    return Promise.all(Array.from({ length: 1 + random.integer(8) }, send));
  }

  async #send(): Promise<void> {
    this.acknowledged.push(...(await this.#sendTo(this.#producer)));
  }

  async #transact(): Promise<void> {
    const { random } = this.#world;
    const options = { transactionalId: 'payments', transactionTimeout: TRANSACTION_TIMEOUT_MS };
    const producer = (this.#transactional ??= this.#kafka.producer(options));
    try {
      const written = await producer.transaction(async (transaction) => {
        const records = await this.#sendTo(transaction);
        const group = { groupId: 'copier', generationId: -1, memberId: '', groupInstanceId: null };
        const { topic, partition, offset } = records[0]!;
        if (random.chance(0.5))
          await transaction.sendOffsets(group, [{ topic, partition, offset: offset + 1 }]);
        await this.#process.sleep(random.integer(pick(random, [5, 800])));
        if (random.chance(0.3)) throw ABORT;
        return records;
      });
      this.acknowledged.push(...written);
    } catch (error) {
      if (error === ABORT) return;
      this.#transactional = undefined;
      await producer.close({ timeout: 0 });
      throw error;
    }
  }

  /** Commits for a group without members. Its offsets move in both directions. */
  async #commit(): Promise<void> {
    if (this.acknowledged.length === 0) return;
    const { topic, partition, offset } = pick(this.#world.random, this.acknowledged.slice(-10));
    const offsets = [{ topic, partition, offset: offset + 1 }];
    (await this.#kafka.admin.groups.alterOffsets('manual', offsets)).orThrow();
  }
}
