// Limits the memory used by the producer state of all partitions in the process.
//
// A client can create any number of producer IDs, and each is retained for a day in every partition that it
// wrote to. Near the limit, the heaviest quarter of the entries is evicted, where
//
//   weight = idle time x number of entries owned by the same connection
//
// A client that creates thousands of producers therefore evicts its own entries, not those of others. An
// entry with an open transaction or a non-durable append is never evicted. An evicted producer is treated as
// after `producer.id.expiration.ms`, so any sequence is accepted.
//
// Eviction scans the entries round-robin, one slice at a time. The weight threshold comes from a sample of
// the recently scanned entries, so a slice without heavy entries loses none.
//
// Invariants:
// - The byte count equals the total of all producer states.
// - One scan covers at most one slice, because it blocks the event loop.
import type { Clock } from '@moldau/runtime';
import { PENDING_ENTRY_BYTES, PendingProducerLimit } from './noted-producers.ts';
import type { ProducerStateEntry, ProducerStateManager } from './producer-state.ts';

/** Measured heap sizes. */
const ENTRY_BYTES = 350;
const BATCH_BYTES = 150;
/** The client of entries that were recovered from the log or written by a coordinator. */
export const NO_CLIENT = 0;

export function producerBytes(entry: ProducerStateEntry | undefined): number {
  return entry === undefined ? 0 : ENTRY_BYTES + entry.batches.length * BATCH_BYTES;
}

/** The number of entries examined in one scan. */
const SCAN_SLICE_ENTRIES = 1024;
/**
 * One in SAMPLE_INTERVAL scanned entries is sampled, and SAMPLE_COUNT samples are retained. Together they
 * cover about as many entries as fit in memory.
 */
const SAMPLE_INTERVAL = 32;
const SAMPLE_COUNT = 2048;
/** Minimum growth between scans, which matters if a scan finds nothing to evict. */
const SCAN_INTERVAL_BYTES = 8192;

type ScannedEntry = readonly [state: ProducerStateManager, producerId: number, entry: ProducerStateEntry];

export class ProducerMemory {
  /** Gets one sixteenth of the memory, for producers that have not appended yet. */
  readonly pendingLimit: PendingProducerLimit;
  readonly #clock: Clock;
  /** Eviction starts at this size, early enough to finish a full round before the limit. */
  readonly #evictionThresholdBytes: number;
  readonly #states = new Set<ProducerStateManager>();
  readonly #clients = new WeakMap<object, number>();
  #lastClient = NO_CLIENT;
  /** The number of entries per client. */
  readonly #entryCountByClient = new Map<number, number>();
  #bytes = 0;
  #nextScanBytes: number;
  #round = this.#entries();
  readonly #samples: number[] = [];
  #scanned = 0;

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock;
    this.pendingLimit = new PendingProducerLimit(maxBytes / 16 / PENDING_ENTRY_BYTES);
    this.#evictionThresholdBytes = maxBytes * (15 / 16) * (31 / 32);
    this.#nextScanBytes = this.#evictionThresholdBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns a numeric ID for the connection, so that entries do not keep the connection object alive. */
  getClientId(connection: object): number {
    let client = this.#clients.get(connection);
    if (client === undefined) {
      client = this.#lastClient += 1;
      this.#clients.set(connection, client);
    }
    return client;
  }

  /** Called by ProducerStateManager whenever an entry is added, replaced or removed. */
  onEntryChanged(state: ProducerStateManager, before: ProducerStateEntry | undefined, after: ProducerStateEntry | undefined): void {
    if (before?.client !== after?.client) {
      if (before !== undefined) this.#count(before.client, -1);
      if (after !== undefined) this.#count(after.client, 1);
    }
    const bytes = producerBytes(after) - producerBytes(before);
    if (bytes === 0) return;
    this.#bytes += bytes;
    if (state.size === 0) this.#states.delete(state);
    else this.#states.add(state);
    if (bytes > 0 && this.#bytes > this.#nextScanBytes) this.#evictSome();
  }

  #count(client: number, delta: number): void {
    const count = (this.#entryCountByClient.get(client) ?? 0) + delta;
    if (count === 0) this.#entryCountByClient.delete(client);
    else this.#entryCountByClient.set(client, count);
  }

  /** Iterates once over all entries. Tolerates concurrent additions and removals. */
  *#entries(): Generator<ScannedEntry, void> {
    for (const state of this.#states)
      for (const [producerId, entry] of state.entries()) yield [state, producerId, entry];
  }

  #evictSome(): void {
    const nowMs = this.#clock.now();
    const weight = ({ client, lastSeenMs }: ProducerStateEntry): number =>
      Math.max(1, nowMs - lastSeenMs) * (client === NO_CLIENT ? 1 : (this.#entryCountByClient.get(client) ?? 1));
    const slice = this.#nextSlice();
    for (const [, , entry] of slice) {
      if (this.#scanned % SAMPLE_INTERVAL === 0) this.#samples[(this.#scanned / SAMPLE_INTERVAL) % SAMPLE_COUNT] = weight(entry);
      this.#scanned += 1;
    }
    const sorted = Float64Array.from(this.#samples).sort();
    const weightThreshold = sorted[Math.floor(sorted.length * (3 / 4))] ?? 0;
    const pending = new Map<ProducerStateManager, ReadonlySet<number>>();
    for (const [state, producerId, entry] of slice) {
      if (weight(entry) < weightThreshold || entry.transactionFirstOffset >= 0) continue;
      let pendingIds = pending.get(state);
      if (pendingIds === undefined) pending.set(state, (pendingIds = state.pendingProducerIds()));
      if (!pendingIds.has(producerId)) state.remove(producerId);
    }
    this.#nextScanBytes = Math.max(this.#evictionThresholdBytes, this.#bytes + SCAN_INTERVAL_BYTES);
  }

  #nextSlice(): ScannedEntry[] {
    const slice: ScannedEntry[] = [];
    while (slice.length < SCAN_SLICE_ENTRIES) {
      const { value } = this.#round.next();
      if (value === undefined) {
        this.#round = this.#entries();
        break;
      }
      slice.push(value);
    }
    return slice;
  }
}
