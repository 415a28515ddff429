// The history of the log that a destination has received. The destination stores it as text, in the
// format of @moldau/protocol/records/generations.
//
// Invariants:
// - Two different records of a partition never have the same generation and offset.
// - A record keeps its generation when it is delivered again, unless a rewind has reached back before it.
// - A cluster with a lower owner epoch than the destination's gets no history.
// - The rewind of a topic is followed only after a takeover. Without one, the cluster can be an old snapshot.

import {
  checkPosition,
  formatPosition,
  joinMarks,
  type LogHistory,
  type LogPosition,
  type LogReader,
  parsePosition,
} from '@moldau/client/service';
import { formatHistory, type OwnerEpochs, splitHistory } from '@moldau/protocol/records/generations';
import { ConnectorFailure } from '../api/connector.ts';
import type { Ownership, PartitionWriter, SinkRecord } from '../api/writer-api.ts';
import type { TaskScope } from '../runtime/task-scope.ts';
import { NotOwnerError } from '../toolkit/not-owner-error.ts';

/** The log no longer has the records that the sink has received from `offset` up to `previousOffset`. */
export interface LogRewind {
  readonly offset: number;
  readonly previousOffset: number;
}

interface ParsedHistory {
  readonly position: LogPosition;
  readonly branches: readonly number[];
  readonly epochs: OwnerEpochs | undefined;
}

/** A new cluster has the owner epoch 0, so it claims nothing, but may continue after Apache Kafka. */
const NO_EPOCHS: OwnerEpochs = { owner: 0, writer: -1 };

export class DestinationHistory {
  /** Set if the check has found that the log was rewound. */
  readonly rewind: LogRewind | undefined;
  /** True if neither a common batch nor the topic id shows that the log is the one that was read. */
  readonly canBeRecreated: boolean;
  readonly #checked: LogPosition;
  readonly #branches: readonly number[];
  #current: LogPosition;
  #epochs: OwnerEpochs | undefined;

  private constructor(
    { position, branches, epochs }: ParsedHistory,
    rewind?: LogRewind,
    canBeRecreated = false,
  ) {
    this.#checked = position;
    this.#current = position;
    this.#branches = branches;
    this.#epochs = epochs;
    this.rewind = rewind;
    this.canBeRecreated = canBeRecreated;
  }

  /**
   * Checks what a destination has stored against the log.
   *
   * @param ownerEpoch undefined for Apache Kafka
   * @throws NotOwnerError, ConnectorFailure if the stored text is invalid, or the error of `log`
   */
  static async check(
    { position: offset, history }: Pick<PartitionWriter, 'position' | 'history'>,
    log: LogReader,
    ownerEpoch?: number,
  ): Promise<DestinationHistory> {
    const stored = parseHistory(history, ownerEpoch);
    const position = { ...stored.position, offset: Math.max(offset, stored.position.offset) };
    if (position.offset === 0) return new DestinationHistory({ ...stored, position });
    const checked = await checkPosition(log, position);
    if (checked.outcome === 'intact')
      return new DestinationHistory({ ...stored, position: checked.position });
    const rewind = { offset: checked.position.offset, previousOffset: position.offset };
    // A leader epoch proves nothing, because a restart raises it too.
    const hasSameId = position.topicId !== undefined && checked.position.topicId === position.topicId;
    const canBeRecreated = checked.outcome === 'replaced' && !hasSameId;
    const branches = [...stored.branches, rewind.offset];
    const rewound = new DestinationHistory(
      { ...stored, position: checked.position, branches },
      rewind,
      canBeRecreated,
    );
    if (canBeRecreated || rewound.mayLackRecords) return rewound;
    throw NotOwnerError.outdated(
      `The destination has the offsets ${rewind.offset} to ${position.offset - 1} of a partition, but the log lacks those records.`,
    );
  }

  get ownerEpoch(): number | undefined {
    return this.#epochs?.owner;
  }

  /** True if the cluster has taken over since the destination's last record, or has no owner epoch. */
  get mayLackRecords(): boolean {
    return this.#epochs === undefined || this.#epochs.owner > this.#epochs.writer;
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
    return formatHistory({
      position: formatPosition(this.#current),
      branches: this.#branches,
      epochs: this.#epochs,
    });
  }

  /** Notes that the records before `offset` have been read from the log that `read` describes. */
  advance(offset: number, read: LogHistory): void {
    if (offset <= this.#current.offset) return;
    this.#epochs &&= { ...this.#epochs, writer: this.#epochs.owner };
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

export function createOwnership(log: LogReader, ownerEpoch: number | undefined): Ownership {
  return {
    claim(history) {
      const { epochs } = parseHistory(history, ownerEpoch);
      const stored = splitHistory(history)!;
      const hasTakenOver = epochs !== undefined && epochs.owner > (stored.epochs ?? NO_EPOCHS).owner;
      return hasTakenOver ? formatHistory({ ...stored, epochs }) : undefined;
    },
    verify: async (history) =>
      void (await DestinationHistory.check({ position: 0, history }, log, ownerEpoch)),
  };
}

/** Returns the ownership for a connector's code, in whose scope the Kafka client must not run. */
export function confineOwnership({ claim, verify }: Ownership, scope: TaskScope): Ownership {
  return { claim, verify: (history) => scope.callRuntime(() => verify(history)) };
}

/**
 * Returns the stored history, with this cluster as its owner.
 *
 * @throws ConnectorFailure if the text is invalid, or NotOwnerError
 */
function parseHistory(text: string | undefined, ownerEpoch: number | undefined): ParsedHistory {
  const stored = splitHistory(text);
  const position = stored && parsePosition(stored.position);
  if (stored === undefined || position === undefined)
    throw new ConnectorFailure(
      `The destination's stored history ${JSON.stringify(text!.slice(0, 100))} is invalid. Restore it, or ` +
        'remove it to continue at the stored offset without a check.',
    );
  const { branches, epochs = NO_EPOCHS } = stored;
  if (ownerEpoch === undefined) return { position, branches, epochs: undefined };
  if (ownerEpoch < epochs.owner) throw NotOwnerError.replaced('the destination', epochs.owner, ownerEpoch);
  return { position, branches, epochs: { ...epochs, owner: ownerEpoch } };
}
