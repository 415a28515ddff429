// The destination of the `archive` sink: one Iceberg table for each topic, and their maintenance.
//
// Invariants:
// - The buffered rows of all topics take about MEMORY_BYTES, and one merge or erasure runs at a time.
// - A failure of the maintenance is in the status, and stops no commit.

import { ArchiveTable, DAY_MS, type Retention } from '@moldau/archive-format/archive-table';
import type { TableWriterDeps } from '@moldau/archive-format/table-commit';
import type { Logger, TopicPartition } from '@moldau/client';
import { minutes, Mutex, sleep } from '@moldau/primitives';
import type { Destination } from '../api/destination-api.ts';
import type { BufferingSinkWriter, Erasure, Ownership } from '../api/writer-api.ts';
import { DestinationGuard } from '../sink/history/destination-guard.ts';
import { createOwnerFiles } from '../stores/owner-files.ts';
import { asSentence, errorMessage } from '../toolkit/retry.ts';
import { ArchiveWriter, rethrowTableError } from './archive-writer.ts';
import { eraseArchive } from './erase-archive.ts';
import { maintainArchive } from './maintain-archive.ts';
import type { PartitionBuffer } from './partition-buffer.ts';
import { TopicArchive } from './topic-archive.ts';

export interface ArchiveSinkOptions extends TableWriterDeps {
  readonly intervalMs: number;
  readonly retention: Retention;
  readonly logger: Logger;
  readonly closeStore: () => Promise<void>;
}

const MAINTENANCE_INTERVAL_MS = minutes(10);
const MEMORY_BYTES = 16 * 1024 * 1024;
/** Nothing can repair a gap, so its warning ends after this time. SQL continues to report it. */
const GAP_WARNING_MS = 30 * DAY_MS;

export class ArchiveSink implements BufferingSinkWriter {
  readonly storesHistory = true;
  readonly refills = true;
  readonly destinations = new DestinationGuard((topic) => [this.#findDestination(topic)]);
  readonly #options: ArchiveSinkOptions;
  readonly #archives = new Map<string, TopicArchive>();
  readonly #lastBuffers = new Map<string, PartitionBuffer>();
  /** Why the last maintenance of a topic has failed. */
  readonly #failures = new Map<string, string>();
  readonly #closing = new AbortController();
  readonly #rewriting = new Mutex();
  #maintenance: Promise<void> | undefined;

  constructor(options: ArchiveSinkOptions) {
    const { clock } = options;
    const offsetMs = clock.now() - clock.monotonic();
    // After a jump of the wall clock by more than a day, nothing expires early until the task restarts.
    const expiryLagMs = (): number => Math.max(0, clock.now() - clock.monotonic() - offsetMs - DAY_MS);
    this.#options = {
      ...options,
      clock: {
        now: () => clock.now(),
        monotonic: () => clock.monotonic(),
        setTimer: (ms, callback) => clock.setTimer(ms, callback),
        defer: (callback) => clock.defer(callback),
        expiryLagMs,
      },
    };
  }

  async openPartition(
    place: TopicPartition,
    signal: AbortSignal,
    ownership?: Ownership,
  ): Promise<ArchiveWriter> {
    const { clock, random, intervalMs } = this.#options;
    if (ownership?.cluster) await this.destinations.claim(place.topic, ownership.cluster, signal);
    const archive = this.#openArchive(place.topic);
    const id = Buffer.from(random.bytes(8)).toString('hex');
    const buffer = await archive.openBuffer(place.partition, id).catch(rethrowTableError);
    const writer = new ArchiveWriter({
      archive,
      buffer,
      clock,
      intervalMs,
      isFull: () => this.#isFull(archive),
    });
    try {
      const claimed = ownership?.claim(writer.history);
      if (claimed !== undefined) await writer.claim(claimed);
    } catch (error) {
      await writer.discard();
      throw error;
    }
    this.#lastBuffers.set(`${place.topic}-${place.partition}`, buffer);
    this.#maintenance ??= this.#maintain();
    return writer;
  }

  async erase(erasure: Erasure): Promise<undefined> {
    // Opening the table would create it.
    if ((await ArchiveTable.load(this.#options.store, erasure.topic)) === undefined) return;
    if (erasure.cluster) await this.destinations.claim(erasure.topic, erasure.cluster, erasure.signal);
    this.#maintenance ??= this.#maintain();
    await eraseArchive(this.#openArchive(erasure.topic), this.#options, this.#rewriting, erasure);
  }

  findWarning(): string | undefined {
    const conflicts = this.#archives
      .values()
      .filter((archive) => archive.conflicts.length > 0)
      .map(
        ({ topic, conflicts: [first] }) =>
          `The schema of ${topic} changes ${first}, which a column cannot follow. A value that does not fit is ` +
          'only in the column _value or _value_bytes. Give the field another name.',
      );
    return (
      [this.#describeGap(), this.#failures.values().next().value, conflicts.next().value]
        .filter(Boolean)
        .join(' ') || undefined
    );
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#maintenance;
    await this.#options.closeStore();
  }

  #findDestination(topic: string): Destination {
    const { store } = this.#options;
    let table: Promise<ArchiveTable | undefined> | undefined;
    const readHistory = async (partition: number): Promise<string | undefined> =>
      (await (table ??= ArchiveTable.load(store, topic)))?.findPosition(partition)?.history;
    return {
      ...createOwnerFiles(() => store, `${topic}/_owner`),
      name: `the archive of ${topic}`,
      remedy: 'Give this cluster its own "url".',
      readHistory: (partition) => readHistory(partition).catch(rethrowTableError),
    };
  }

  #openArchive(topic: string): TopicArchive {
    if (!this.#archives.has(topic)) this.#archives.set(topic, new TopicArchive(this.#options, topic));
    return this.#archives.get(topic)!;
  }

  /** Of several topics, only those with at least the average commit early. */
  #isFull(archive: TopicArchive): boolean {
    const total = this.#archives.values().reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0);
    return total > MEMORY_BYTES && archive.bufferedBytes >= total / this.#archives.size;
  }

  #describeGap(): string | undefined {
    const sinceMs = this.#options.clock.now() - GAP_WARNING_MS;
    const [first, ...others] = [...this.#lastBuffers].flatMap(([name, { stored }]) =>
      stored?.gap !== undefined && stored.gap.foundAtMs > sinceMs ? { name, ...stored.gap } : [],
    );
    if (first === undefined) return undefined;
    const more = others.length === 0 ? '' : `, and records of ${others.length} more partitions`;
    return (
      `The archive lacks records within the offsets ${first.start} to ${first.end - 1} of ${first.name}${more}. ` +
      'They had expired or were skipped when the sink read the topic, for example after a loss of the archive.'
    );
  }

  async #maintain(): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#closing;
    // A worker that is restarted often must still maintain its tables.
    for (let delayMs = minutes(1); ; delayMs = MAINTENANCE_INTERVAL_MS) {
      await sleep(clock, delayMs, signal);
      for (const [topic, archive] of this.#archives)
        try {
          if (signal.aborted) break;
          await this.#rewriting.run(() => maintainArchive(archive, { ...this.#options, signal }));
          this.#failures.delete(topic);
        } catch (error) {
          const reason = asSentence(errorMessage(error));
          if (!this.#failures.has(topic))
            logger.warn({ event: 'archive.maintenance_failed', topic, reason }, 'archive maintenance failed');
          this.#failures.set(topic, `The maintenance of the archive of ${topic} has failed: ${reason}`);
        }
      if (signal.aborted) return;
    }
  }
}
