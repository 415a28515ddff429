// Finds out whether a record has caused a status such as 403 or 404, or whether the receiver is away.
//
// A firewall blocks one record with those statuses, and an API does not know one key. A proxy gives them to
// every record during a deploy. So the sink first waits, and then sends another request, the witness:
//
//     refused again and again ──> witness refused ──> an outage: keep waiting
//                             └─> witness accepted ──> the record again: if refused, it is the cause
//
// Invariants:
// - A witness never overtakes a record with the same key, or with the same URL if that has placeholders.
// - For a fixed URL, a witness overtakes no record, unless the task has delivered nothing of the partition.

import { inspect } from 'node:util';
import type { SinkRecord } from '../../api/writer-api.ts';
import type { Message } from './webhook-requests.ts';

/**
 * The rejections before the first witness. With the default backoff, they take a minute. While a deploy
 * replaces its servers one by one, a witness can reach another server than the record.
 */
const FIXED_URL_REJECTIONS = 10;
/** Three seconds, because an unknown key is ordinary, and each one delays its partition. */
const TEMPLATE_REJECTIONS = 6;
const WHOLE_KEY = { depth: null, maxArrayLength: null, sorted: true };

/** Chooses the witnesses for one assignment of a partition. */
export class Witnesses {
  /** The last request that the receiver has accepted. Repeating it changes no order. */
  #lastDelivered: readonly Message[] | undefined;
  /** Whether the URL differs among the records of the partition. */
  readonly #isTemplate: boolean;
  readonly #counts = new WeakMap<SinkRecord, number>();
  /** The statuses that this receiver is known to give to single records. They need no wait. */
  readonly #provenStatuses = new Set<number>();

  constructor(url: string) {
    this.#isTemplate = url.replaceAll('${topic}', '').includes('${');
  }

  get lastDelivered(): readonly Message[] | undefined {
    return this.#lastDelivered;
  }

  onDelivered(batch: readonly Message[]): void {
    // The bytes of a value belong to a fetch buffer, which is reused after the write.
    this.#lastDelivered = batch.map((message) =>
      message.body === message.record.value ? { ...message, body: Buffer.from(message.body!) } : message,
    );
  }

  /** Counts a rejection, and returns true if a witness is due. */
  onRejected(batch: readonly Message[], status: number): boolean {
    for (const message of batch) this.#counts.set(message.record, this.count(message) + 1);
    const limit = this.#isTemplate ? TEMPLATE_REJECTIONS : FIXED_URL_REJECTIONS;
    return this.#provenStatuses.has(status) || this.count(batch[0]!) >= limit;
  }

  count({ record }: Message): number {
    return this.#counts.get(record) ?? 0;
  }

  onProven(status: number): void {
    this.#provenStatuses.add(status);
  }

  /**
   * Returns the witness among the later records that was refused least often.
   *
   * @param waiting the records without an outcome, of which the first is the refused one
   */
  findLaterWitness(waiting: readonly Message[]): Message | undefined {
    if (!this.#isTemplate && this.lastDelivered !== undefined) return undefined;
    const keys = new Set<string>();
    const urls = new Set<string>();
    let witness: Message | undefined;
    for (const message of waiting) {
      const { record, url } = message;
      // Kafka promises no order among records without a key.
      const key = record.key === null ? undefined : inspect(record.key, WHOLE_KEY);
      const overtakes = (key !== undefined && keys.has(key)) || (this.#isTemplate && urls.has(url));
      if (key !== undefined) keys.add(key);
      urls.add(url);
      if (overtakes || message === waiting[0]) continue;
      if (witness === undefined || this.count(message) < this.count(witness)) witness = message;
    }
    return witness;
  }
}
