// Measures when writes resume after a fault, for the cluster and for each client.
//
// A stream is a series of acknowledgements: those of one partition, of one producer in one partition, of one
// client's transactions, or of one collector. A stream has resumed at the end of its longest gap, or of a
// later long one. A group of streams has resumed when the last one has.
import type { Report } from '../history/report.ts';

/** The group of the partitions. A partition has resumed once any client has written to it. */
export const PARTITIONS = 'partitions';
/** A shorter gap can be the ordinary interval of a stream. */
const MIN_PAUSE_MS = 700;
/** A collector can pause twice: until PostgreSQL is back, and then for a partition of the failed broker. */
const LONG_PAUSE_MS = 1500;

interface Stream {
  readonly group: string;
  lastAt: number;
  longestMs: number;
  resumedAt: number;
}

export class WritePauses {
  readonly #streams = new Map<string, Stream>();
  #faultAt = 0;

  record(report: Report): void {
    const { time } = report;
    if (report.kind === 'committed' || report.kind === 'aborted')
      this.#mark(report.writer.replace('tx-', ''), report.writer, time);
    if (report.kind !== 'stored') return;
    const writer = report.record.writer.replace(/\.\d+$/, '');
    if (writer.startsWith('clicks-')) this.#mark('clicks', writer, time);
    else if (!writer.startsWith('tx-')) {
      this.#mark(writer, `${writer} ${report.topicPartition}`, time);
      this.#mark(PARTITIONS, report.topicPartition, time);
    }
  }

  /** Forgets the earlier gaps. */
  startFault(time: number): void {
    this.#faultAt = time;
    for (const stream of this.#streams.values()) Object.assign(stream, { longestMs: 0, resumedAt: time });
  }

  /** Returns whether the stream has ever had an acknowledgement. */
  has(stream: string): boolean {
    return this.#streams.has(stream);
  }

  /** Returns the streams without an acknowledgement since `time`. */
  idleSince(time: number): string[] {
    return [...this.#streams].filter(([, { lastAt }]) => lastAt < time).map(([name]) => name);
  }

  /** Returns when each group resumed. That is the time of the fault if the group did not pause. */
  resumedAt(ignoredStreams: readonly string[]): Map<string, number> {
    const groups = new Map([[PARTITIONS, this.#faultAt]]);
    for (const [name, { group, resumedAt }] of this.#streams)
      if (!ignoredStreams.includes(name)) groups.set(group, Math.max(groups.get(group) ?? 0, resumedAt));
    return groups;
  }

  #mark(group: string, name: string, time: number): void {
    const stream = this.#streams.get(name) ?? { group, lastAt: time, longestMs: 0, resumedAt: this.#faultAt };
    this.#streams.set(name, stream);
    const gapMs = time - Math.max(stream.lastAt, this.#faultAt);
    if (gapMs > Math.max(MIN_PAUSE_MS, Math.min(stream.longestMs, LONG_PAUSE_MS)))
      Object.assign(stream, { longestMs: gapMs, resumedAt: time });
    stream.lastAt = Math.max(stream.lastAt, time);
  }
}
