// Produces at a fixed rate with little CPU time, by sending one prebuilt batch over and over.
//
// Invariants:
// - Latency counts from the time at which a request was due, so a stalled broker cannot hide its delay.
// - A rejected batch fails the run. Nothing is retried.
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { buildBatch } from '@moldau/protocol/records';
import { checkErrors, produceBatch } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';

const RECORD_BYTES = 1024;
/** As for an idempotent producer. */
const IN_FLIGHT_PER_CONNECTION = 5;
/** Retention and merging depend on the timestamps, so the batch is rebuilt this often. */
const BATCH_LIFETIME_MS = 1000;

export interface PacedLoad {
  readonly topic: string;
  readonly partitions: number;
  readonly bytesPerSecond: number;
  readonly recordsPerBatch: number;
  readonly batchesPerRequest: number;
  readonly connections: number;
}

export class PacedProducer {
  readonly #load: PacedLoad;
  /** One element per acknowledged request, in ms. */
  readonly latencies: number[] = [];
  acknowledgedBytes = 0;
  #batch: Uint8Array = new Uint8Array();
  #batchExpiresMs = -Infinity;

  constructor(load: PacedLoad) {
    this.#load = load;
  }

  /** Resolves once `signal` is aborted and all requests are acknowledged. */
  async run(port: number, signal: AbortSignal): Promise<void> {
    const { topic, partitions, bytesPerSecond, connections } = this.#load;
    const batches = Math.min(this.#load.batchesPerRequest, partitions);
    const requestBytes = this.#currentBatch().length * batches;
    const clients = await Promise.all(Array.from({ length: connections }, () => WireClient.open(port)));
    const slots = connections * IN_FLIGHT_PER_CONNECTION;
    const startMs = performance.now();
    const fillSlot = async (slot: number): Promise<void> => {
      for (let request = slot; !signal.aborted; request += slots) {
        const dueMs = startMs + (1000 * request * requestBytes) / bytesPerSecond;
        await delay(Math.max(0, Math.ceil(dueMs - performance.now())));
        const targets = Array.from({ length: batches }, (_, i) => (request * batches + i) % partitions);
        checkErrors(
          'Produce',
          await produceBatch(clients[slot % connections]!, topic, targets, this.#currentBatch()),
        );
        this.latencies.push(performance.now() - dueMs);
        this.acknowledgedBytes += requestBytes;
      }
    };
    try {
      await Promise.all(Array.from({ length: slots }, (_, slot) => fillSlot(slot)));
    } finally {
      for (const client of clients) client.close();
    }
  }

  #currentBatch(): Uint8Array {
    const timestamp = Date.now();
    if (timestamp >= this.#batchExpiresMs) {
      const record = () => ({ timestamp, value: randomBytes(RECORD_BYTES) });
      this.#batch = buildBatch({ records: Array.from({ length: this.#load.recordsPerBatch }, record) });
      this.#batchExpiresMs = timestamp + BATCH_LIFETIME_MS;
    }
    return this.#batch;
  }
}
