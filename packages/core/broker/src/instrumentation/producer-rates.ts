// Measures how fast each client ID produces to each topic, for the console's data flow view.
//
// Invariants:
// - Nothing is counted until `enable()` is called, so a broker without an open console pays nothing.
// - The number of entries and the length of their client IDs are bounded.
import type { ActivityProducer } from '@moldau/protocol/messages/describe-activity';

export const MAX_PRODUCERS = 5000;
const MAX_CLIENT_ID_LENGTH = 200;
/** An entry is listed for this long after its last batch, so that a slow producer does not flicker. */
const IDLE_SECONDS = 120;

interface Entry extends ActivityProducer {
  /** The counts since the last sample. */
  records: number;
  bytes: number;
  idleSeconds: number;
}

/** Returns a client ID that is short enough to keep and to report. */
export const truncateClientId = (clientId: string): string =>
  clientId.length > MAX_CLIENT_ID_LENGTH ? `${clientId.slice(0, MAX_CLIENT_ID_LENGTH)}…` : clientId;

export class ProducerRates {
  /** Undefined while disabled. */
  #entries: Map<string, Entry> | undefined;

  enable(): void {
    this.#entries ??= new Map();
  }

  disable(): void {
    this.#entries = undefined;
  }

  /** Counts an acknowledged batch. At the limit, a new client ID or topic is not counted. */
  record(fullClientId: string, topic: string, records: number, bytes: number): void {
    const entries = this.#entries;
    if (entries === undefined) return;
    const clientId = truncateClientId(fullClientId);
    const key = `${topic}/${clientId}`;
    let entry = entries.get(key);
    if (entry === undefined) {
      if (entries.size >= MAX_PRODUCERS) return;
      entry = {
        // V8 would otherwise keep the full ID alive as the parent of the truncated string.
        clientId: structuredClone(clientId),
        topic,
        recordsPerSecond: 0,
        bytesPerSecond: 0,
        records: 0,
        bytes: 0,
        idleSeconds: 0,
      };
      entries.set(key, entry);
    }
    entry.records += records;
    entry.bytes += bytes;
  }

  /** Turns the counts of the last `seconds` into rates. */
  sample(seconds: number): void {
    for (const [key, entry] of this.#entries ?? []) {
      entry.recordsPerSecond = entry.records / seconds;
      entry.bytesPerSecond = entry.bytes / seconds;
      entry.idleSeconds = entry.records === 0 ? entry.idleSeconds + seconds : 0;
      entry.records = entry.bytes = 0;
      if (entry.idleSeconds > IDLE_SECONDS) this.#entries?.delete(key);
    }
  }

  list(): ActivityProducer[] {
    return [...(this.#entries?.values() ?? [])];
  }
}
