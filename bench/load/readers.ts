// A paced producer, and a process whose consumers follow its topic. Each value starts with the time at which
// it was sent, in nanoseconds of the monotonic clock.
//
//     first line of stdin    a time: the process ignores the records that were sent earlier
//     each further line      a count: the process prints the next latencies in ms, as a JSON array
import { EventEmitter, once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Kafka, type Producer } from '@moldau/client';
import { buildGoProgram } from '../../test/harness/install-cache.ts';
import { type Child, startChild } from '../child.ts';
import { onLoadCore } from '../systems/system.ts';
import { SERVICE_RECORD_BYTES } from './services.ts';

const TIMEOUT_MS = 90_000;
/** A prime, so that consecutive records are spread over all partitions. */
const PARTITION_STRIDE = 7919;

interface ReadersOptions {
  readonly address: string;
  readonly topic: string;
  readonly command: readonly (string | number)[];
  /** How many times the process receives each record. */
  readonly consumers: number;
}

export class Readers implements AsyncDisposable {
  readonly #options: ReadersOptions;
  readonly #output = new EventEmitter();
  readonly #child: Child;
  readonly #kafka: Kafka;
  readonly #producer: Producer;
  #sent = 0;

  constructor(options: ReadersOptions) {
    this.#options = options;
    this.#child = startChild(onLoadCore(...options.command), {
      keepStdin: true,
      onLine: (line) => this.#output.emit('line', line),
    });
    this.#child.writeLine(String(process.hrtime.bigint()));
    this.#kafka = connect({ brokers: [options.address] });
    this.#producer = this.#kafka.producer();
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Sends records to the first `partitions` partitions. Returns the latency of each delivery, in ms. */
  async send(count: number, perSecond: number, partitions: number): Promise<number[]> {
    this.#child.writeLine(String(count * this.#options.consumers));
    const received = once(this.#output, 'line', { signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => {
      throw new Error(`the consumers did not receive all records\n${this.#child.tail()}`);
    });
    const sends = Array.from({ length: count }, async (_, index) => {
      await sleep((1000 * (index + 1)) / perSecond);
      const value = Buffer.alloc(SERVICE_RECORD_BYTES);
      value.writeBigUInt64BE(process.hrtime.bigint());
      const partition = (this.#sent++ * PARTITION_STRIDE) % partitions;
      await this.#producer.send(this.#options.topic, { partition, value });
    });
    const [[line]] = await Promise.all([received, ...sends]);
    return JSON.parse(line as string) as number[];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#child.stop(0), this.#kafka.close()]);
  }
}

/** Returns the path of the program in franz-go/. */
export function buildFranzGo(): Promise<string> {
  return buildGoProgram('bench-franz-go', join(import.meta.dirname, 'franz-go'));
}
