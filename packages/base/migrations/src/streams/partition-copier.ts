// Copies partitions in transactions. Each transaction also stores how far its partition has been copied, in a
// record with the key `migration TOPIC:PARTITION`.
//
// Invariants:
// - A copy has each record once, however often it is interrupted.
// - A copy continues only while its source is unchanged. Otherwise it starts again at the end of its topic.

import { hours, InternalLimit, seconds } from '@moldau/primitives';
import {
  type NewRecord,
  parseIfValid,
  type Place,
  type RecordContent,
  type StoredApplication,
  type StoredRecord,
  toText,
  type Writer,
} from './stored-application.ts';

export interface Copy<Result> {
  readonly from: Place;
  /** Default: the start of the log. */
  readonly offset?: number | undefined;
  readonly to: Place;
  /** Receives every record from `offset` on, also after an interruption. Returns undefined to omit it. */
  readonly convert: (record: StoredRecord) => RecordContent | undefined;
  /** For a compacted topic, returns the record that cancels a record of an outdated copy. */
  readonly undo?: (record: StoredRecord) => RecordContent | undefined;
  /** Called after the last record. The result is stored as JSON. */
  readonly describe: () => Result;
}

interface Progress<Result> {
  readonly source: string;
  readonly startedAtMs: number;
  /** The offset at which the copy starts in its topic. */
  readonly start: number;
  /** The next offset of the source. */
  readonly next: number;
  /** Set when the copy is complete. */
  readonly result?: Result;
}

const TRANSACTION_BYTES = new InternalLimit('migrations.streams-transaction-bytes', 4 * 1024 * 1024);
const RECORD_BYTES = 100;
/** The other instances take over when the commits stop, so a copy also commits while it only reads. */
const MAX_COMMIT_INTERVAL_MS = seconds(5);
/** Half of `delete.retention.ms`. Later, the source can have lost the tombstone of a copied record. */
const MAX_COPY_AGE_MS = hours(12);
const KEY_PREFIX = 'migration ';

export class PartitionCopier {
  readonly #application: StoredApplication;
  readonly #writer: Writer;
  readonly #progressPlace: Place;
  readonly #source: string;
  /** The progress records, by key. */
  readonly #stored = new Map<string, string>();

  /** @param source changes whenever the partitions to copy can have changed */
  constructor(application: StoredApplication, writer: Writer, progressPlace: Place, source: string) {
    this.#application = application;
    this.#writer = writer;
    this.#progressPlace = progressPlace;
    this.#source = source;
  }

  /** The records that delete the progress. */
  get tombstones(): NewRecord[] {
    return [...this.#stored.keys()].map((key) => this.#toRecord(key, undefined));
  }

  /** Reads the progress of the earlier writers. Call it first. */
  async load(): Promise<void> {
    for await (const records of this.#application.read(this.#progressPlace))
      for (const { key, value } of records)
        if (toText(key).startsWith(KEY_PREFIX)) this.#stored.set(toText(key), toText(value));
  }

  /** Returns the offset at which the copy starts, and the result of `describe`. */
  async copy<Result>(copy: Copy<Result>): Promise<{ readonly start: number; readonly result: Result }> {
    const { from, offset, to, convert } = copy;
    const key = `${KEY_PREFIX}${to.topic}:${to.partition}`;
    const progress = this.#findProgress(key, copy) ?? (await this.#restart(key, copy));
    const { start } = progress;
    if (progress.result !== undefined) return { start, result: progress.result };
    this.#stored.set(key, '');
    let { next } = progress;
    const rest = await this.#transfer(
      this.#application.read(from, offset),
      to,
      (record) => {
        const converted = convert(record);
        if (record.offset < next) return undefined;
        next = record.offset + 1;
        return converted;
      },
      () => this.#toRecord(key, { ...progress, next }),
    );
    const result = copy.describe();
    await this.#writer.commit([...rest, this.#toRecord(key, { ...progress, next, result })]);
    return { start, result };
  }

  #findProgress<Result>(key: string, copy: Copy<Result>): Progress<Result> | undefined {
    const nowMs = this.#application.clock.now();
    return parseIfValid<Progress<Result>>(
      this.#stored.get(key) ?? '',
      ({ source, startedAtMs, start, next, result }) =>
        source === this.#sourceOf(copy) &&
        [start, next].every(Number.isSafeInteger) &&
        (result !== undefined || nowMs - startedAtMs < MAX_COPY_AGE_MS),
    );
  }

  async #restart<Result>(key: string, copy: Copy<Result>): Promise<Progress<Result>> {
    const application = this.#application;
    const { to, undo } = copy;
    const start = await application.listEnd(to);
    const progress = { source: this.#sourceOf(copy), startedAtMs: application.clock.now(), start, next: 0 };
    if (undo !== undefined && start > 0) {
      const tombstone = this.#toRecord(key, undefined);
      const rest = await this.#transfer(application.read(to), to, undo, () => tombstone);
      await this.#writer.commit([...rest, this.#toRecord(key, progress)]);
    }
    return progress;
  }

  /** Returns the records that it has yet to commit. */
  async #transfer(
    source: AsyncIterable<readonly StoredRecord[]>,
    to: Place,
    convert: Copy<unknown>['convert'],
    describeProgress: () => NewRecord,
  ): Promise<NewRecord[]> {
    const pending: NewRecord[] = [];
    let bytes = 0;
    const { clock } = this.#application;
    let committedAtMs = clock.monotonic();
    const commit = async (): Promise<void> => {
      await this.#writer.commit([...pending.splice(0), describeProgress()]);
      bytes = 0;
      committedAtMs = clock.monotonic();
    };
    for await (const records of source) {
      for (const record of records) {
        const converted = convert(record);
        if (converted === undefined) continue;
        pending.push({ ...converted, ...to });
        bytes += RECORD_BYTES + (record.key?.length ?? 0) + (record.value?.length ?? 0);
        if (bytes >= TRANSACTION_BYTES.value) await commit();
      }
      if (clock.monotonic() - committedAtMs >= MAX_COMMIT_INTERVAL_MS) await commit();
    }
    return pending;
  }

  #sourceOf({ offset = 0 }: Copy<unknown>): string {
    return `${this.#source} ${offset}`;
  }

  #toRecord(key: string, progress: Progress<unknown> | undefined): NewRecord {
    const value = progress === undefined ? null : Buffer.from(JSON.stringify(progress));
    return { ...this.#progressPlace, key: Buffer.from(key), value };
  }
}
