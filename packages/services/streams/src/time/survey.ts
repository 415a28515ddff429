// Derives the watermark of each link from what all tasks have committed, and from the ends of their inputs.
//
// The reader of a repartition topic cannot see the watermark in its records. A writer that has sent it
// nothing may have no record for this key range, or may be an hour behind:
//
//   task 0, input read to its end    has committed 10:05 --+
//                                                          +--> repartition-0: watermark 9:00
//   task 1, input with lag           has committed  9:00 --+
//
// Each task therefore commits its times with its offsets. A survey reads all those commits, and takes the
// lowest time. Each partition of the writers' inputs counts as follows:
//
//   a partition with lag               counts with the times that its task has committed
//   a stream's partition without lag   counts with its highest timestamp, but not for the ceiling
//   a quiet partition                  follows its topic, or does not count (see quiet-partitions.ts)
//   a table's partition without lag    does not count
//   results that a task holds back     always count
//
// Invariant: the ends are listed after the commits are read. Whatever the writers had committed is therefore
// before the ends of their links.

import type { TaskStatus } from '../api/application.ts';
import type { Source } from '../topology/node.ts';
import type { Links } from '../topology/links.ts';
import type { SortCursor } from './sort-buffer.ts';
import type { NewestTimes, Quietness } from './quiet-partitions.ts';
import { earliestOf, NO_TIME, parseTimes, type Times, UNLIMITED_TIMES } from '../topology/times.ts';

/** What a task commits about event time with the offset of an input. */
export interface InputProgress {
  /** The order time of the task. */
  readonly time: number;
  /** The highest timestamp of the input. */
  readonly highest: number;
  /** Of the records that other producers have written to a stream, if there are any. */
  readonly newest?: Readonly<NewestTimes>;
  /** The times of the unprocessed records, from formatTimes(). */
  readonly times: string;
  /** The watermark and the ceiling of the results that the task holds back, by link. */
  readonly holds?: Readonly<Record<string, readonly [watermark: number, ceiling: number]>>;
  /** The next order time at which the task emits a result by itself. */
  readonly due?: number;
  /** Set while the processed records have yet to produce some of their immediate results. */
  readonly isBusy?: true;
  /** Set if another producer has written to this stream in a transaction. See runtime/input-ends.ts. */
  readonly hasTransactions?: true;
  readonly cursor?: SortCursor;
  /** For the console and the CLI. Only one input of each task has it. */
  readonly report?: WatermarkReport;
}

export type WatermarkReport = Pick<TaskStatus, 'watermark' | 'heldBy'>;

export interface SurveyedPartition {
  readonly offset: number;
  readonly end: number;
  /** Undefined before the first commit. */
  readonly progress: InputProgress | undefined;
}

/** The lowest times of the records that are yet to come. */
export interface Outlook extends Times {
  /** The watermark without the results that tasks hold back. */
  readonly inputWatermark: number;
  /** The highest timestamp that a task has read. */
  readonly highest: number;
  /** The highest watermark that any one of the input topics has. */
  readonly fastestTopic: number;
  /** The lowest time of a partition of a stream, if quiet partitions did not follow their topic. */
  readonly slowestPartition: number;
  /** The partition that has the lowest watermark, or its topic if none has lag. */
  readonly heldBy: string | undefined;
  /** Whether that watermark is the time of a result that the partition's task holds back. */
  readonly isHeldByResults: boolean;
  /** Whether one of the input streams has had a transaction. */
  readonly hasTransactions: boolean;
}

const UNLIMITED: Outlook = {
  ...UNLIMITED_TIMES,
  inputWatermark: Infinity,
  highest: NO_TIME,
  fastestTopic: NO_TIME,
  slowestPartition: Infinity,
  heldBy: undefined,
  isHeldByResults: false,
  hasTransactions: false,
};

export class Survey {
  /** The monotonic time at which the survey began. */
  readonly takenAt: number;
  readonly #links: Links;
  readonly #topics: ReadonlyMap<string, readonly SurveyedPartition[]>;
  readonly #quietness = new Map<string, readonly Quietness[]>();
  readonly #outlooks = new Map<string, Outlook>();

  /** @param topics the partitions of every input topic */
  constructor(
    links: Links,
    topics: ReadonlyMap<string, readonly SurveyedPartition[]>,
    takenAt: number,
    findQuiet: (topic: string, partitions: readonly SurveyedPartition[]) => readonly Quietness[],
  ) {
    this.#links = links;
    this.#topics = topics;
    this.takenAt = takenAt;
    for (const [topic, partitions] of topics)
      if (!links.has(topic)) this.#quietness.set(topic, findQuiet(topic, partitions));
  }

  endOf(topic: string, partition: number): number {
    return this.#topics.get(topic)![partition]!.end;
  }

  quietnessOf(stream: string, partition: number): Quietness {
    return this.#quietness.get(stream)![partition]!;
  }

  /** Returns the highest timestamp that any task has processed of a topic. */
  highestOf(topic: string): number {
    return Math.max(...this.#topics.get(topic)!.map(({ progress }) => progress?.highest ?? NO_TIME));
  }

  /** Describes the records that are written to a link after its surveyed ends. */
  outlookOf(link: string): Outlook {
    let outlook = this.#outlooks.get(link);
    if (outlook !== undefined) return outlook;
    // The records of other producers count like another topic.
    const foreign = this.#topics.get(link)!.map(({ progress }) => progress?.newest?.[0] ?? NO_TIME);
    outlook = { ...UNLIMITED, fastestTopic: Math.max(...foreign) };
    for (const feed of this.#links.get(link)!.feeds) {
      outlook = combine(outlook, this.#outlookOfFeed(feed));
      for (const [partition, { progress }] of this.#topics.get(feed.topic)!.entries()) {
        const holds = progress?.holds ?? {};
        if (!Object.hasOwn(holds, link)) continue;
        const [watermark, ceiling] = holds[link]!;
        outlook = combine(outlook, {
          ...UNLIMITED,
          watermark,
          ceiling,
          heldBy: `${feed.topic}-${partition}`,
          isHeldByResults: true,
        });
      }
    }
    this.#outlooks.set(link, outlook);
    return outlook;
  }

  /** Returns the order time up to which the readers of a link have processed one writer's commits. */
  processedTimeOf(link: string, writerPartition: number): number {
    const readers = this.#topics.get(link)!.filter(({ offset, end }) => offset < end);
    const own = this.#links
      .get(link)!
      .feeds.flatMap(({ topic }) => this.#topics.get(topic)![writerPartition] ?? []);
    const timeOf = ({ progress }: SurveyedPartition): number => progress?.time ?? NO_TIME;
    return Math.min(Math.max(...own.map(timeOf)), ...readers.map(timeOf));
  }

  /** Describes the records of a topic that its tasks have yet to process. */
  #outlookOfFeed({ topic, kind }: Source): Outlook {
    const partitions = this.#topics.get(topic)!;
    const isLink = this.#links.has(topic);
    let outlook = isLink ? this.outlookOf(topic) : this.#outlookOfInput(topic, kind);
    for (const [partition, { offset, end, progress }] of partitions.entries()) {
      if (offset < end || progress?.isBusy === true) {
        const times = parseTimes(progress?.times);
        // The task can have committed while the partition seemed quiet, and then be unable to fetch from it.
        // No timeout may pass the records that the partition has received since.
        const hasUnreadInput = !isLink && offset < end;
        const ceiling = hasUnreadInput ? Math.min(times.ceiling, times.watermark) : times.ceiling;
        outlook = combine(
          {
            ...UNLIMITED,
            ...times,
            inputWatermark: times.watermark,
            ceiling,
            heldBy: `${topic}-${partition}`,
          },
          outlook,
        );
      } else if (isLink && progress?.due !== undefined && progress.due <= outlook.highest) {
        // The task emits a result as soon as it has learned how far its writers are.
        outlook = combine(outlook, { ...UNLIMITED, order: progress.due });
      }
    }
    return outlook;
  }

  /** Describes the records that other producers have yet to write to a topic. */
  #outlookOfInput(topic: string, kind: Source['kind']): Outlook {
    const highest = this.highestOf(topic);
    if (kind === 'table') return { ...UNLIMITED, highest, fastestTopic: highest, heldBy: topic };
    let outlook: Outlook = { ...UNLIMITED, watermark: highest, highest, heldBy: topic };
    let fastestTopic = highest;
    for (const [partition, { offset, end, progress }] of this.#topics.get(topic)!.entries()) {
      const { followed, isUnused } = this.quietnessOf(topic, partition);
      if (isUnused) continue;
      const slowestPartition = progress?.highest ?? NO_TIME;
      const watermark = Math.max(slowestPartition, followed);
      fastestTopic = Math.min(fastestTopic, watermark);
      if (offset >= end)
        outlook = combine(outlook, {
          ...UNLIMITED,
          watermark,
          slowestPartition,
          heldBy: `${topic}-${partition}`,
        });
    }
    const hasTransactions = this.#topics
      .get(topic)!
      .some(({ progress }) => progress?.hasTransactions === true);
    return { ...outlook, inputWatermark: outlook.watermark, fastestTopic, hasTransactions };
  }
}

/** Checks the progress in the metadata of an offset, which any program can have written. */
export function isValidProgress(progress: InputProgress): boolean {
  const { time, highest, newest, due = 0, holds = {}, cursor, report = {} } = progress;
  if (!Number.isFinite(report.watermark ?? 0) || typeof (report.heldBy ?? '') !== 'string') return false;
  if (newest !== undefined && newest.length !== 2) return false;
  const held = Object.values(holds).flatMap(([watermark, ceiling]) => [watermark, ceiling]);
  const sorted = cursor === undefined ? [] : [cursor.order, cursor.offset, cursor.end];
  return [time, highest, due, ...(newest ?? []), ...held, ...sorted].every(Number.isFinite);
}

function combine(a: Outlook, b: Outlook): Outlook {
  const { heldBy, isHeldByResults } = a.watermark <= b.watermark ? a : b;
  return {
    ...earliestOf(a, b),
    inputWatermark: Math.min(a.inputWatermark, b.inputWatermark),
    highest: Math.max(a.highest, b.highest),
    fastestTopic: Math.max(a.fastestTopic, b.fastestTopic),
    slowestPartition: Math.min(a.slowestPartition, b.slowestPartition),
    heldBy,
    isHeldByResults,
    hasTransactions: a.hasTransactions || b.hasTransactions,
  };
}
