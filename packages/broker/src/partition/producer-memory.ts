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
import { NOTE_BYTES, NotedProducers } from './noted-producers.ts';
import type { ProducerEntry, ProducerState } from './producer-state.ts';

/** Measured heap sizes. */
const ENTRY_BYTES = 350;
const BATCH_BYTES = 150;
/** The client of entries that were recovered from the log or written by a coordinator. */
export const NO_CLIENT = 0;

export function producerBytes(entry: ProducerEntry | undefined): number {
  return entry === undefined ? 0 : ENTRY_BYTES + entry.batches.length * BATCH_BYTES;
}

/** The number of entries examined in one scan. */
const PORTION = 1024;
/**
 * One in SAMPLE_INTERVAL scanned entries is sampled, and SAMPLE_COUNT samples are retained. Together they
 * cover about as many entries as fit in memory.
 */
const SAMPLED = 32;
const SAMPLES = 2048;
/** Minimum growth between scans, which matters if a scan finds nothing to evict. */
const NEXT_LOOK_BYTES = 8192;

type Seen = readonly [state: ProducerState, producerId: number, entry: ProducerEntry];

export class ProducerMemory {
  /** Gets one sixteenth of the memory, for producers that have not appended yet. */
  readonly noted: NotedProducers;
  readonly #clock: Clock;
  /** Eviction starts at this size, early enough to finish a full round before the limit. */
  readonly #shortBytes: number;
  readonly #states = new Set<ProducerState>();
  readonly #clients = new WeakMap<object, number>();
  #lastClient = NO_CLIENT;
  /** The number of entries per client. */
  readonly #entriesOf = new Map<number, number>();
  #bytes = 0;
  #nextLookBytes: number;
  #round = this.#entries();
  readonly #samples: number[] = [];
  #seen = 0;

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock;
    this.noted = new NotedProducers(maxBytes / 16 / NOTE_BYTES);
    this.#shortBytes = maxBytes * (15 / 16) * (31 / 32);
    this.#nextLookBytes = this.#shortBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns a numeric ID for the connection, so that entries do not keep the connection object alive. */
  clientOf(connection: object): number {
    let client = this.#clients.get(connection);
    if (client === undefined) {
      client = this.#lastClient += 1;
      this.#clients.set(connection, client);
    }
    return client;
  }

  /** Called by ProducerStateManager whenever an entry is added, replaced or removed. */
  changed(state: ProducerState, before: ProducerEntry | undefined, after: ProducerEntry | undefined): void {
    if (before?.client !== after?.client) {
      if (before !== undefined) this.#count(before.client, -1);
      if (after !== undefined) this.#count(after.client, 1);
    }
    const bytes = producerBytes(after) - producerBytes(before);
    if (bytes === 0) return;
    this.#bytes += bytes;
    if (state.size === 0) this.#states.delete(state);
    else this.#states.add(state);
    if (bytes > 0 && this.#bytes > this.#nextLookBytes) this.#forgetSome();
  }

  #count(client: number, more: number): void {
    const count = (this.#entriesOf.get(client) ?? 0) + more;
    if (count === 0) this.#entriesOf.delete(client);
    else this.#entriesOf.set(client, count);
  }

  /** Iterates once over all entries. Tolerates concurrent additions and removals. */
  *#entries(): Generator<Seen, void> {
    for (const state of this.#states)
      for (const [producerId, entry] of state.entries()) yield [state, producerId, entry];
  }

  #forgetSome(): void {
    const nowMs = this.#clock.now();
    const weight = ({ client, lastSeenMs }: ProducerEntry): number =>
      Math.max(1, nowMs - lastSeenMs) * (client === NO_CLIENT ? 1 : (this.#entriesOf.get(client) ?? 1));
    const portion = this.#nextPortion();
    for (const [, , entry] of portion) {
      if (this.#seen % SAMPLED === 0) this.#samples[(this.#seen / SAMPLED) % SAMPLES] = weight(entry);
      this.#seen += 1;
    }
    const sorted = Float64Array.from(this.#samples).sort();
    const heavy = sorted[Math.floor(sorted.length * (3 / 4))] ?? 0;
    const pending = new Map<ProducerState, ReadonlySet<number>>();
    for (const [state, producerId, entry] of portion) {
      if (weight(entry) < heavy || entry.transactionFirstOffset >= 0) continue;
      let ofState = pending.get(state);
      if (ofState === undefined) pending.set(state, (ofState = state.pending()));
      if (!ofState.has(producerId)) state.forget(producerId);
    }
    this.#nextLookBytes = Math.max(this.#shortBytes, this.#bytes + NEXT_LOOK_BYTES);
  }

  #nextPortion(): Seen[] {
    const portion: Seen[] = [];
    while (portion.length < PORTION) {
      const { value } = this.#round.next();
      if (value === undefined) {
        this.#round = this.#entries();
        break;
      }
      portion.push(value);
    }
    return portion;
  }
}
