// Finds the records of a topic that its archive lacks, and those that neither has, or that it has twice.
//
//     archive   [═══════════════════]        [═════]
//     topic                     [═════════════════════════]
//     read      ├───── archive ─────┼─ topic ┼─ archive ┼ topic ┤
//
// The sink's history is opaque here. It says which offsets the archive has, also after a restore or an
// undeletion that the sink has not seen yet.

import { type ArchiveGap, findArchiveGaps } from '@moldau/archive-format/archive-gaps';
import type { DataFile } from '@moldau/archive-format/manifests';
import { listUndelivered, parseHistory, type SinkHistory } from '@moldau/client/service';
import type { Notice } from '../../query.ts';
import { QueryError } from '../../query-error.ts';
import type { ArchiveSummary, OffsetRange, TopicSource } from '../../source/topic-source.ts';
import { findExpiredPeriod } from '../expired-period.ts';
import type { ScanBounds } from '../table.ts';

type Gap = ArchiveGap & OffsetRange;

const MAX_LISTED_RANGES = 3;

export class ArchiveCoverage {
  readonly topicExists: boolean;
  /** The ranges to read from the topic. A round has at most one for each partition. */
  readonly rounds: OffsetRange[][] = [];
  readonly #topic: string;
  readonly #summary: ArchiveSummary;
  readonly #source: TopicSource;
  readonly #gaps: Gap[] = [];
  readonly #repeated: OffsetRange[] = [];
  /** Whether the sink has started after a partition's first record. */
  #startsLate = false;
  #scannedGap: Gap | undefined;
  readonly #scannedRepeated = new Set<OffsetRange>();
  #hasExpiredPeriod = false;

  /** @throws QueryError */
  static async open(topic: string, summary: ArchiveSummary, source: TopicSource): Promise<ArchiveCoverage> {
    const extent = await source.describeTopic(topic).catch((error: unknown) => {
      if (error instanceof QueryError && error.code === 'TABLE_NOT_FOUND') return undefined;
      throw error;
    });
    const stored = Array.from(summary.positions, ([partition, { next, history }]) => ({
      partition,
      next,
      history,
    }));
    const followed = extent && (await source.followHistories(topic, stored));
    const coverage = new ArchiveCoverage(topic, summary, source, extent !== undefined);
    let sinkStarts: ReadonlyMap<number, number> | undefined;
    for (const partition of new Set([...summary.positions.keys(), ...(extent?.ranges.keys() ?? [])])) {
      const history = parseHistory(followed?.get(partition) ?? summary.positions.get(partition)?.history);
      const log = extent?.ranges[partition];
      if (history.deliveries.next === 0 && (log?.start ?? 0) > 0)
        sinkStarts ??= await source.findSinkStarts(topic);
      coverage.#addPartition(partition, history, log, sinkStarts?.get(partition));
    }
    return coverage;
  }

  private constructor(topic: string, summary: ArchiveSummary, source: TopicSource, topicExists: boolean) {
    this.#topic = topic;
    this.#summary = summary;
    this.#source = source;
    this.topicExists = topicExists;
  }

  /** Notes what a scan of these files can miss or repeat. */
  async addScan(bounds: ScanBounds, files: readonly DataFile[]): Promise<void> {
    const { partitions, minOffset = 0, maxOffset = Infinity, minTimeMs = -Infinity, maxTimeMs } = bounds;
    const isInBounds = ({ partition, start, end }: OffsetRange): boolean =>
      (partitions?.includes(partition) ?? true) && end > minOffset && start <= maxOffset;
    this.#scannedGap ??= this.#gaps.find((gap) => isInBounds(gap) && gap.maxTimeMs >= minTimeMs);
    for (const range of this.#repeated.filter(isInBounds))
      if (files.some(({ offsets }) => offsets.min < range.end && offsets.max >= range.start))
        this.#scannedRepeated.add(range);
    // Without a period, the query asks about the records that there are.
    if (bounds.minTimeMs === undefined && maxTimeMs === undefined) return;
    const { retainedSinceMs, files: all } = this.#summary;
    const beginsEarlier = this.#startsLate && all.every(({ times }) => times.min >= minTimeMs);
    this.#hasExpiredPeriod ||=
      minTimeMs < retainedSinceMs ||
      (beginsEarlier &&
        (!this.topicExists || (await findExpiredPeriod(this.#source, this.#topic, bounds)) !== undefined));
  }

  notices(): Notice[] {
    const topic = this.#topic;
    const gap = this.#scannedGap;
    const messages: string[] = [];
    if (!this.topicExists)
      messages.push(`The topic "${topic}" does not exist, so the result has only the archived records.`);
    if (this.#summary.changedRows !== undefined) messages.push(this.#summary.changedRows);
    if (gap !== undefined)
      messages.push(
        `Records of "${topic}" can be missing, for example within the offsets ${gap.start} to ${gap.end - 1} of ` +
          `partition ${gap.partition}. They were deleted before the sink had stored them. Query a later period, ` +
          'or add bounds on _partition and _offset.',
      );
    else if (this.#hasExpiredPeriod)
      messages.push(
        `The period begins before the oldest records of "${topic}" and its archive. Earlier ones were deleted, ` +
          'or expired before the sink first started. Query a shorter period.',
      );
    const notices = messages.map((message): Notice => ({ kind: 'missing-records', topic, message }));
    if (this.#scannedRepeated.size > 0) notices.push(describeRepetition(topic, [...this.#scannedRepeated]));
    return notices;
  }

  #addPartition(
    partition: number,
    history: SinkHistory,
    log: OffsetRange | undefined,
    sinkStart?: number,
  ): void {
    const { gap } = this.#summary.positions.get(partition) ?? {};
    const { repeated, deliveries } = history;
    if (repeated !== undefined) this.#repeated.push({ partition, ...repeated });
    for (const found of findArchiveGaps({ next: deliveries.next, gap, logStart: log?.start, sinkStart }))
      // The query reads from the topic what an undeletion has brought back.
      if (found.start < (log?.start ?? Infinity)) this.#gaps.push({ partition, ...found });
    this.#startsLate ||= (deliveries.bounds[0] ?? log?.start ?? 0) > 0;
    if (log === undefined) return;
    for (const [round, range] of listUndelivered(history, log).entries())
      (this.rounds[round] ??= []).push({ partition, ...range });
  }
}

function describeRepetition(topic: string, ranges: readonly OffsetRange[]): Notice {
  const texts = ranges.map(
    ({ partition, start, end }) => `offsets ${start} to ${end - 1} of partition ${partition}`,
  );
  const omitted = texts.splice(MAX_LISTED_RANGES).length;
  const message =
    `Records of "${topic}" can count twice: ${texts.join(', ')}${omitted > 0 ? `, and ${omitted} more partitions` : ''}. ` +
    'A source can have sent them again after a restore, or the sink could not tell whether it had them. ' +
    'Count distinct ids, or add bounds on _partition and _offset.';
  return { kind: 'misfit', topic, message };
}
