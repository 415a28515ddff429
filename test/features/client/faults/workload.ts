// The workload of the fault test: producers, group members, partition moves and the final read-back check.
//
// Invariants:
// - Within one assignment of a partition, a member sees only increasing offsets.
import { type Kafka, KafkaError } from '@moldau/client';
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsRequest,
  newReassignablePartition,
  newReassignableTopic,
} from '@moldau/protocol/messages/alter-partition-reassignments';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { decodeValue, encodeValue, type Ledger } from './ledger.ts';

export interface WriterOptions {
  readonly topic: string;
  readonly partitions: number;
  /** Records per second, per producer. */
  readonly rate: number;
  readonly valueBytes: number;
  /**
   * The delivery timeout of the producers, in ms. A failed send does not count as data loss, but should be
   * rare.
   */
  readonly deliveryTimeout: number;
}

/** The interval between two bursts. */
const BURST_MS = 20;
/** The maximum number of unacknowledged sends per writer. More would only fill the producer buffer. */
const MAX_IN_FLIGHT = 5000;

/** Each producer sends its sequence at a steady rate and records acknowledgements in the ledger. */
export class Writers {
  readonly #kafka: Kafka;
  readonly #ledger: Ledger;
  readonly #options: WriterOptions;
  readonly #stop = new AbortController();
  #running: Promise<unknown> = Promise.resolve();
  /** The number of failed sends by error code. */
  readonly failed = new Map<string, number>();
  /** The first error for each code. */
  readonly firstFailures: unknown[] = [];
  sent = 0;
  inFlight = 0;

  constructor(kafka: Kafka, ledger: Ledger, options: WriterOptions) {
    this.#kafka = kafka;
    this.#ledger = ledger;
    this.#options = options;
  }

  start(): void {
    const writers = Array.from({ length: this.#ledger.producers }, (_, producer) => this.#write(producer));
    this.#running = Promise.all(writers);
    // `stop` reports the rejection.
    this.#running.catch(() => {});
  }

  /** Stops sending and waits until all sends have settled. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #write(producerIndex: number): Promise<void> {
    const { topic, partitions, rate, valueBytes, deliveryTimeout } = this.#options;
    const producer = this.#kafka.producer({ deliveryTimeout, linger: 5 });
    const begin = performance.now();
    let sequence = 0;
    let inFlight = 0;
    while (!this.#stop.signal.aborted && sequence < this.#ledger.capacity) {
      const due = Math.min(((performance.now() - begin) / 1000) * rate, this.#ledger.capacity);
      while (sequence < due && inFlight < MAX_IN_FLIGHT) {
        const current = sequence++;
        this.sent += 1;
        this.inFlight += 1;
        inFlight += 1;
        const record = {
          value: encodeValue(producerIndex, current, valueBytes),
          partition: current % partitions,
        };
        producer
          .send(topic, record)
          .then(
            () => this.#ledger.acknowledge(producerIndex, current),
            (error: unknown) => this.#failed(error),
          )
          .finally(() => {
            this.inFlight -= 1;
            inFlight -= 1;
          });
      }
      await stimulusDelay(BURST_MS);
    }
    await producer.flush().catch(() => {});
    await producer.close();
  }

  #failed(error: unknown): void {
    const code = error instanceof KafkaError ? error.code : String(error);
    if (!this.failed.has(code)) this.firstFailures.push(error);
    this.failed.set(code, (this.failed.get(code) ?? 0) + 1);
  }
}

export interface ReaderOptions {
  readonly topic: string;
  readonly group: string;
  readonly members: number;
}

/** The delay before a failed loop is restarted. */
const RESTART_DELAY_MS = 200;

/**
 * The group members of the fault test. They record each consumed record in the ledger, and can be replaced
 * one at a time.
 */
export class Readers {
  readonly #kafka: Kafka;
  readonly #ledger: Ledger;
  readonly #options: ReaderOptions;
  readonly #members: Member[] = [];
  /** The invariant violations found so far. */
  readonly violations: string[] = [];
  /** The number of failed loops by error code. A member should survive all non-fatal errors. */
  readonly failed = new Map<string, number>();

  constructor(kafka: Kafka, ledger: Ledger, options: ReaderOptions) {
    this.#kafka = kafka;
    this.#ledger = ledger;
    this.#options = options;
  }

  start(): void {
    for (let i = 0; i < this.#options.members; i++) this.#join();
  }

  /** Adds a new member and closes the oldest one gracefully. */
  async replaceOne(): Promise<void> {
    const leaving = this.#members.shift();
    this.#join();
    await leaving?.leave();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.splice(0).map((member) => member.leave()));
  }

  /** Returns the status of each member. */
  status(): unknown[] {
    return this.#members.map((member) => member.status());
  }

  #join(): void {
    this.#members.push(new Member(this.#kafka, this.#options, this));
  }

  /** Records a consumed value in the ledger. */
  onRecord(value: Uint8Array | null): void {
    if (value === null) return void this.violations.push('a record without a value');
    const { producer, sequence } = decodeValue(value);
    this.#ledger.markSeen(producer, sequence);
  }

  onError(error: unknown): void {
    const code = error instanceof KafkaError ? error.code : String(error);
    this.failed.set(code, (this.failed.get(code) ?? 0) + 1);
  }
}

class Member {
  readonly #readers: Readers;
  readonly #consumer: ReturnType<Member['open']>;
  readonly #leaving = new AbortController();
  readonly #finished: Promise<void>;
  /** The next expected offset of each assigned partition. */
  readonly #next = new Map<number, number>();

  constructor(kafka: Kafka, options: ReaderOptions, readers: Readers) {
    this.#readers = readers;
    this.#consumer = this.open(kafka, options);
    this.#finished = this.#read();
  }

  status(): unknown {
    return this.#consumer.status;
  }

  async leave(): Promise<void> {
    this.#leaving.abort();
    await this.#consumer.close().catch((error: unknown) => this.#readers.onError(error));
    await this.#finished;
  }

  private open(kafka: Kafka, { topic, group }: ReaderOptions) {
    return kafka.consumer({
      topics: [topic],
      group,
      from: 'earliest',
      sessionTimeout: 10_000,
      heartbeatInterval: 1000,
      autoCommit: { interval: 1000 },
      onRebalance: {
        assigned: (partitions) => partitions.forEach(({ partition }) => this.#next.delete(partition)),
        lost: (partitions) => partitions.forEach(({ partition }) => this.#next.delete(partition)),
      },
    });
  }

  async #read(): Promise<void> {
    const { signal } = this.#leaving;
    while (!signal.aborted) {
      try {
        for await (const record of this.#consumer) {
          const next = this.#next.get(record.partition) ?? 0;
          if (record.offset < next)
            this.#readers.violations.push(
              `partition ${record.partition} went back from ${next} to ${record.offset} while it was assigned`,
            );
          this.#next.set(record.partition, record.offset + 1);
          this.#readers.onRecord(record.value);
        }
        if (!signal.aborted) throw new Error('the loop ended unexpectedly');
      } catch (error) {
        if (signal.aborted) return;
        this.#readers.onError(error);
        await stimulusDelay(RESTART_DELAY_MS);
      }
    }
  }
}

/**
 * Reads the entire topic after the faults have stopped. Checks that each acknowledged record is stored
 * exactly once, and that the records of each producer are in order within each partition.
 */
export async function readBack(
  kafka: Kafka,
  topic: string,
  partitions: number,
  ledger: Ledger,
): Promise<{ readonly records: number; readonly violations: readonly string[] }> {
  const assign = Array.from({ length: partitions }, (_, partition) => ({ topic, partition }));
  await using consumer = kafka.consumer({ assign, from: 'earliest' });
  const ends = await consumer.endOffsets(assign);
  const missing = new Map(ends.filter(({ offset }) => offset > 0).map((end) => [end.partition, end.offset]));
  const last = new Map<string, number>();
  const violations: string[] = [];
  const found = ledger.withNothingSeen();
  let records = 0;
  if (missing.size > 0)
    for await (const { partition, offset, value } of consumer) {
      records += 1;
      const { producer, sequence } = decodeValue(value ?? new Uint8Array(8));
      const writer = `${partition}/${producer}`;
      const previous = last.get(writer) ?? -1;
      if (sequence <= previous)
        violations.push(
          `partition ${partition}: ${sequence} of producer ${producer} at offset ${offset} comes after ${previous}`,
        );
      last.set(writer, Math.max(previous, sequence));
      found.markSeen(producer, sequence);
      if (offset + 1 >= (missing.get(partition) ?? Infinity)) missing.delete(partition);
      if (missing.size === 0) break;
    }
  const lost = found.missing();
  if (lost.length > 0) {
    const examples = lost.slice(0, 5).map(({ producer, sequence }) => `${producer}/${sequence}`);
    violations.push(`${lost.length} acknowledged records are not in the topic: ${examples.join(', ')}`);
  }
  return { records, violations };
}

/**
 * Forces leader and coordinator changes by moving each partition to the next broker.
 *
 * Returns the number of partitions that were moved. Rejects if a request fails.
 */
export async function movePartitions(kafka: Kafka, topics: readonly string[]): Promise<number> {
  const { cluster } = kafka;
  const known = await cluster.topics(topics, { allowMissing: true });
  const brokers = [...cluster.image.brokers.keys()].sort((a, b) => a - b);
  if (brokers.length < 2) return 0;
  const moves = [...known.values()].map(({ name, partitions }) =>
    newReassignableTopic({
      name,
      partitions: partitions.map(({ partition, leader }) => {
        const next = brokers[(brokers.indexOf(leader) + 1) % brokers.length] as number;
        return newReassignablePartition({ partitionIndex: partition, replicas: [next] });
      }),
    }),
  );
  const { message } = await cluster.request(
    'controller',
    { request: alterPartitionReassignmentsRequest, response: alterPartitionReassignmentsResponse },
    newAlterPartitionReassignmentsRequest({
      topics: moves,
      timeoutMs: 5000,
      allowReplicationFactorChange: true,
    }),
    { timeout: 5000 },
  );
  return message.responses.flatMap(({ partitions }) => partitions).filter(({ errorCode }) => errorCode === 0)
    .length;
}
