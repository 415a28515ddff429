// The history of the log that a destination has received. The destination stores it as text, in the
// format of @moldau/protocol/records/generations.
//
// Invariants:
// - Two different records of a partition never have the same generation and offset.
// - A record keeps its generation when it is delivered again, unless a rewind has reached back before it.

import {
  checkPosition,
  formatPosition,
  joinMarks,
  type LogHistory,
  type LogPosition,
  type LogReader,
  parsePosition,
} from '@moldau/client/service';
import { formatHistory, splitHistory } from '@moldau/protocol/records/generations';
import { ConnectorFailure } from '../api/connector.ts';
import type { PartitionWriter, SinkRecord } from '../api/writer-api.ts';

/** The log no longer has the records that the sink has received from `offset` up to `previousOffset`. */
export interface LogRewind {
  readonly offset: number;
  readonly previousOffset: number;
}

export class DestinationHistory {
  /** Set if the check has found that the log was rewound. */
  readonly rewind: LogRewind | undefined;
  /** True if neither a common batch nor the topic id shows that the log is the one that was read. */
  readonly canBeRecreated: boolean;
  readonly #checked: LogPosition;
  readonly #branches: readonly number[];
  #current: LogPosition;

  private constructor(
    position: LogPosition,
    branches: readonly number[],
    rewind?: LogRewind,
    canBeRecreated = false,
  ) {
    this.#checked = position;
    this.#current = position;
    this.#branches = branches;
    this.rewind = rewind;
    this.canBeRecreated = canBeRecreated;
  }

  /**
   * Checks what a destination has stored against the log.
   *
   * @throws ConnectorFailure if the stored text is invalid, or the error of `log`
   */
  static async check(
    { position: offset, history }: Pick<PartitionWriter, 'position' | 'history'>,
    log: LogReader,
  ): Promise<DestinationHistory> {
    const stored = parseHistory(history);
    const position = { ...stored.position, offset: Math.max(offset, stored.position.offset) };
    if (position.offset === 0) return new DestinationHistory(position, stored.branches);
    const checked = await checkPosition(log, position);
    if (checked.outcome === 'intact') return new DestinationHistory(checked.position, stored.branches);
    const rewind = { offset: checked.position.offset, previousOffset: position.offset };
    // A leader epoch proves nothing, because a restart raises it too.
    const hasSameId = position.topicId !== undefined && checked.position.topicId === position.topicId;
    const canBeRecreated = checked.outcome === 'replaced' && !hasSameId;
    const branches = [...stored.branches, rewind.offset];
    return new DestinationHistory(checked.position, branches, rewind, canBeRecreated);
  }

  /** True if the destination has received no record since the last rewind, which is at `checkedOffset`. */
  get isAtRewind(): boolean {
    return this.#branches.at(-1) === this.#checked.offset;
  }

  /** The offset up to which the destination had received this log when it was checked. */
  get checkedOffset(): number {
    return this.#checked.offset;
  }

  /** The number of rewinds. */
  get generation(): number {
    return this.#branches.length;
  }

  get text(): string {
    return formatHistory({ position: formatPosition(this.#current), branches: this.#branches });
  }

  /** Notes that the records before `offset` have been read from the log that `read` describes. */
  advance(offset: number, read: LogHistory): void {
    if (offset <= this.#current.offset) return;
    this.#current = { offset, topicId: read.topicId, marks: joinMarks(this.#checked, read.marks) };
  }

  withGenerations(records: readonly SinkRecord[]): readonly SinkRecord[] {
    if (this.#branches.length === 0) return records;
    const locate = ({ offset }: { readonly offset: number }) => ({
      offset,
      generation: this.#branches.findLastIndex((branch) => branch <= offset) + 1,
    });
    return records.map((record) => ({
      ...record,
      ...locate(record),
      ...(record.original && { original: locate(record.original) }),
    }));
  }
}

/** @throws ConnectorFailure if the text is invalid */
function parseHistory(text: string | undefined): {
  readonly position: LogPosition;
  readonly branches: readonly number[];
} {
  const stored = splitHistory(text);
  const position = stored && parsePosition(stored.position);
  if (position !== undefined) return { position, branches: stored!.branches };
  throw new ConnectorFailure(
    `The destination's stored history ${JSON.stringify(text!.slice(0, 100))} is invalid. Restore it, or ` +
      'remove it to continue at the stored offset without a check.',
  );
}
