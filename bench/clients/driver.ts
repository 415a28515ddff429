// The interface between the benchmark's four loads and a client library. Each library has one driver, which
// uses the library's best documented configs. Nothing else differs between them.
//
// Invariants:
// - A driver does no per-record work that its library does not need.
// - `awaited` and `pipelined` call the library's send once per record.

/** The line that a worker prints when the measurement starts. */
export const BEGIN = 'begin';

export interface Load {
  readonly brokers: string;
  readonly topic: string;
  readonly records: number;
  /** The value of every record. It is never modified. */
  readonly value: Buffer;
}

export interface Driver {
  /** The library's name and version in the report. */
  readonly title: string;
  /** Sends many records per call, with a few calls in flight. */
  batches?(load: Load): Promise<void>;
  /** Sends one record per call, with `PIPELINED_IN_FLIGHT` calls in flight. */
  pipelined?(load: Load): Promise<void>;
  /** Sends one record per call and awaits each. `onLatency` receives each call's duration in ms. */
  awaited?(load: Load, onLatency: (ms: number) => void): Promise<void>;
  /**
   * Reads `records` from the start of the topic. Calls `start` at the first record, so that joining the group
   * is not measured.
   */
  consume?(load: Load, start: () => void): Promise<void>;
}

const PIPELINED_IN_FLIGHT = 10_000;
/** Returns the number of records per `batches` call, which is about 1 MB. */
function batchRecords(valueBytes: number): number {
  return Math.max(100, Math.min(10_000, Math.floor(1_000_000 / valueBytes)));
}

const BATCHES_IN_FLIGHT = 5;

/** A connected producer. */
export interface Sender {
  /** Calls the library's send once with `count` records. Resolves when they are acknowledged. */
  send(count: number): Promise<unknown>;
  close(): Promise<unknown>;
}

/** Implements the three producer loads for a library whose send accepts one or many records. */
export function sendingLoads(
  open: (load: Load, kind: 'batches' | 'pipelined' | 'awaited') => Promise<Sender>,
): Required<Pick<Driver, 'batches' | 'pipelined' | 'awaited'>> {
  return {
    async batches(load) {
      const sender = await open(load, 'batches');
      const size = batchRecords(load.value.length);
      let remaining = load.records;
      const worker = async () => {
        while (remaining > 0) {
          const count = Math.min(size, remaining);
          remaining -= count;
          await sender.send(count);
        }
      };
      await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, worker));
      await sender.close();
    },
    async pipelined(load) {
      const sender = await open(load, 'pipelined');
      await pipeline(load.records, () => sender.send(1));
      await sender.close();
    },
    async awaited(load, onLatency) {
      const sender = await open(load, 'awaited');
      for (let index = 0; index < load.records; index++) {
        const begin = performance.now();
        await sender.send(1);
        onLatency(performance.now() - begin);
      }
      await sender.close();
    },
  };
}

/**
 * Keeps `PIPELINED_IN_FLIGHT` sends in flight until `records` are acknowledged. Rejects on the first failure.
 */
function pipeline(records: number, send: () => Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    let started = 0;
    let completed = 0;
    const acknowledged = () => {
      completed += 1;
      if (completed === records) resolve();
      else if (started < records) begin();
    };
    const begin = () => {
      started += 1;
      // oxlint-disable-next-line promise/no-callback-in-promise -- avoids a measured async call per record.
      send().then(acknowledged, reject);
    };
    for (let index = Math.min(PIPELINED_IN_FLIGHT, records); index > 0; index--) begin();
  });
}

/** A consumer with KafkaJS's eachBatch API. */
interface BatchConsumer {
  run(config: {
    partitionsConsumedConcurrently: number;
    eachBatch(payload: { batch: { messages: { value: Buffer | null }[] } }): Promise<void>;
  }): Promise<void>;
}

/** Runs the consumer until it has read all of the load's records. Calls `start` at the first batch. */
export async function consumeBatches(consumer: BatchConsumer, load: Load, start: () => void): Promise<void> {
  let seen = 0;
  let bytes = 0;
  await new Promise<void>((resolve, reject) => {
    consumer
      .run({
        partitionsConsumedConcurrently: 4,
        eachBatch: async ({ batch }) => {
          if (seen === 0) start();
          for (const message of batch.messages) {
            seen += 1;
            bytes += message.value?.length ?? 0;
          }
          if (seen >= load.records) resolve();
        },
      })
      .catch(reject);
  });
  if (bytes === 0) throw new Error('no bytes were read');
}

/** The `Kafka` class of KafkaJS and of the libraries that imitate it. Type checking has none of them. */
export type KafkaClass = new (config: object) => {
  producer(config: object): {
    connect(): Promise<void>;
    disconnect(): Promise<void>;
    send(record: object): Promise<unknown>;
  };
  consumer(config: object): BatchConsumer & {
    connect(): Promise<void>;
    disconnect(): Promise<void>;
    subscribe(options: object): Promise<void>;
  };
};
