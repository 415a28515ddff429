// What a timeline has found so far, including the links between records of different topics.
//
// Invariant: every collection is bounded, and an entry that does not fit leaves a gap.
import { hash } from 'node:crypto';
import type { RecordBytes } from '@moldau/client/record-lines';
import { toApiError } from '../api-error.ts';
import type { Gap, ScheduleStatus, TimelineEntry, TimelineQuery } from './timeline-contract.ts';

const MAX_ENTRIES = 1000;
const MAX_TOPIC_ENTRIES = 200;
const MAX_INCOMPLETE_DEAD_LETTERS = 2000;
/** A target with LogAppendTime gives a delivery a later timestamp than that of its schedule's end. */
const MAX_APPEND_DELAY_MS = 10_000;

/** A query with its period. `to` can be Infinity. */
export type Search = TimelineQuery & { readonly from: number; readonly to: number };

type Position = Pick<RecordBytes, 'topic' | 'partition' | 'offset'>;

export interface Delivery {
  /** The timestamp that the producer has chosen for the delivered record. */
  readonly timestamp: number | undefined;
  readonly digest: string;
  readonly schedule: ScheduleStatus;
}

export class Findings {
  readonly search: Search;
  count = 0;
  otherMatches = 0;
  readonly #entries = new Map<string, TimelineEntry[]>();
  readonly #gaps = new Map<string, Gap>();
  readonly #incompleteDeadLetters: TimelineEntry[] = [];
  /** By target. */
  readonly #deliveries = new Map<string, Delivery[]>();

  constructor(search: Search) {
    this.search = search;
  }

  get gaps(): Gap[] {
    return [...this.#gaps.values()];
  }

  /** Keeps the first detail for each topic and reason. */
  addGap(topic: string, reason: Gap['reason'], detail?: string): void {
    const id = `${topic}/${reason}`;
    if (!this.#gaps.has(id)) this.#gaps.set(id, { topic, reason, detail });
  }

  /** Confines an expected error to its topic, and throws any other. */
  addFailure(topic: string, error: unknown): void {
    const known = toApiError(error);
    if (known === undefined || known.status === 401) throw error;
    if (known.status === 403) this.addGap(topic, 'denied');
    else this.addGap(topic, 'failed', known.message);
  }

  /** Adds an entry. At a limit, it drops and returns the oldest entry of the topic. */
  add(entry: TimelineEntry): TimelineEntry | undefined {
    const entries = this.#entries.get(entry.topic) ?? [];
    this.#entries.set(entry.topic, entries);
    entries.splice(entries.findLastIndex(({ timestamp }) => timestamp <= entry.timestamp) + 1, 0, entry);
    this.count += 1;
    if (entries.length <= MAX_TOPIC_ENTRIES && this.count <= MAX_ENTRIES) return undefined;
    const oldest = entries[0]!;
    this.remove(oldest);
    this.addGap(entry.topic, 'limit', `Only the newest ${entries.length} matches are listed.`);
    return oldest;
  }

  remove(entry: TimelineEntry): void {
    const entries = this.#entries.get(entry.topic)!;
    entries.splice(entries.indexOf(entry), 1);
    this.count -= 1;
  }

  /** Holds a dead letter that lacks its key or value. It becomes an entry if its origin is one. */
  addIfOriginMatches(entry: TimelineEntry): void {
    if (this.#incompleteDeadLetters.length < MAX_INCOMPLETE_DEAD_LETTERS)
      this.#incompleteDeadLetters.push(entry);
    else this.addGap(entry.topic, 'limit', 'Too many dead letters lack their key or value.');
  }

  /** Notes the record that the target has if the scheduler, and not a cancellation, ended a schedule. */
  expectDelivery(delivery: Delivery): void {
    const { target } = delivery.schedule;
    this.#deliveries.set(target, [...(this.#deliveries.get(target) ?? []), delivery]);
  }

  /** Returns whether the record is an expected delivery, and marks its schedule. */
  confirmDelivery(record: RecordBytes): boolean {
    const expected = this.#deliveries.get(record.topic)?.filter(({ timestamp, schedule }) => {
      const delayMs = record.timestamp - schedule.endedMs!;
      const isInTime = record.timestamp === timestamp || (delayMs >= 0 && delayMs <= MAX_APPEND_DELAY_MS);
      return isInTime && schedule.state !== 'delivered';
    });
    if (expected === undefined || expected.length === 0) return false;
    const digest = digestOf(record);
    const delivery = expected.findLast((each) => each.digest === digest);
    if (delivery !== undefined) delivery.schedule.state = 'delivered';
    return delivery !== undefined;
  }

  /** Returns the entries, oldest first. */
  finish(): TimelineEntry[] {
    const all = () => [...this.#entries.values()].flat();
    const positions = new Set(all().map(positionOf));
    for (const letter of this.#incompleteDeadLetters.splice(0))
      if (positions.has(positionOf(letter.origin!))) this.add(letter);
    // A dead letter can have the timestamp of its origin.
    const rank = ({ origin, retry, schedule }: TimelineEntry): number =>
      origin === undefined ? 2 * (retry?.attempts ?? 0) - (schedule ? 1 : 0) : Number.MAX_VALUE;
    return all().sort((a, b) => a.timestamp - b.timestamp || rank(a) - rank(b));
  }
}

export const positionOf = ({ topic, partition, offset }: Position): string =>
  `${topic}/${partition}/${offset}`;

export const digestOf = ({ key, value }: RecordBytes): string =>
  [hash('sha256', key ?? ''), hash('sha256', value ?? '')].join();
