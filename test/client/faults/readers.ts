// The group members of the fault test. They record each consumed record in the ledger, and can be replaced
// one at a time.
//
// Invariants: within one assignment of a partition, a member sees only increasing offsets.
import { KafkaError, type Kafka } from '@moldau/client';
import { decodeValue, type Ledger } from './ledger.ts';

export interface ReaderOptions {
  readonly topic: string;
  readonly group: string;
  readonly members: number;
}

/** The delay before a failed loop is restarted. */
const RESTART_DELAY_MS = 200;

export class Readers {
  readonly #kafka: Kafka;
  readonly #ledger: Ledger;
  readonly #options: ReaderOptions;
  readonly #members: Member[] = [];
  /** The invariant violations found so far. */
  readonly violations: string[] = [];
  /** The number of failed loops by error code. A member should survive all non-fatal errors. */
  readonly failed = new Map<string, number>();
  records = 0;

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
    this.records += 1;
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
        await new Promise((resolve) => setTimeout(resolve, RESTART_DELAY_MS));
      }
    }
  }
}
