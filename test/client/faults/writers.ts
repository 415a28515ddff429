// The workload of the fault test: producers, group members, partition moves and the final read-back check.
import { KafkaError, type Kafka } from '@moldau/client';
import { encodeValue, type Ledger } from './ledger.ts';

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
        const record = { value: encodeValue(producerIndex, current, valueBytes), partition: current % partitions };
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
      await new Promise((resolve) => setTimeout(resolve, BURST_MS));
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
