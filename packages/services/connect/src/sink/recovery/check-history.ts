// Decides whether this cluster may continue a destination, and where.
//
// A log that lacks the destination's records looks the same after a restore as on a snapshot that runs beside
// its original. Only the owner epoch, which a takeover raises, distinguishes the two.
//
// Invariants:
// - A cluster with a lower owner epoch than the destination's gets no history.
// - A topic is followed back to an earlier state only after a takeover.

import {
  type FollowedLog,
  followLog,
  formatHistory,
  markRepeated,
  markResent,
  parseHistory,
  type SinkHistory,
  type SinkLog,
} from '@moldau/client/service';
import { ConnectorFailure } from '../../api/connector.ts';
import type { Ownership, PartitionWriter } from '../../api/writer-api.ts';
import type { TaskScope } from '../../runtime/task-scope.ts';
import { NotOwnerError } from '../../toolkit/not-owner-error.ts';
import { errorMessage } from '../../toolkit/retry.ts';

/** The log no longer has the records that the sink has received from `offset` up to `previousOffset`. */
export interface LogRewind {
  readonly offset: number;
  readonly previousOffset: number;
}

export interface CheckedHistory extends FollowedLog {
  /** Undefined if the log has lost nothing since the history was stored. */
  readonly rewind: LogRewind | undefined;
  /** True if the cluster has taken over since the position was stored. */
  readonly hasTakenOver: boolean;
  /** True if the cluster has taken over, or has no owner epoch. */
  readonly mayLackRecords: boolean;
  /** For a destination that stores no offset: how far it has come, if it is getting its records again. */
  readonly rereadEnd: number | undefined;
}

type Migrate = (text: string) => string;

/** A new cluster has the owner epoch 0, so it claims nothing, but may continue after Apache Kafka. */
const NO_EPOCHS = { owner: 0, writer: -1 };

/**
 * Checks what a destination has stored against the log.
 *
 * @param ownerEpoch undefined for Apache Kafka
 * @throws NotOwnerError, ConnectorFailure if the stored text is invalid, or the error of `log`
 */
export async function checkHistory(
  { position: next, history: text }: Pick<PartitionWriter, 'position' | 'history'>,
  log: SinkLog,
  ownerEpoch?: number,
): Promise<CheckedHistory> {
  const stored = withOwner(await readHistory(text), ownerEpoch);
  const { epochs } = stored;
  const hasTakenOver = epochs !== undefined && epochs.owner > epochs.writer;
  const mayLackRecords = epochs === undefined || hasTakenOver;
  const followed = await followLog(stored, next, log);
  const { change } = followed;
  let history = markResent(stored, followed, hasTakenOver);
  const { offset } = history.position;
  const previousOffset = Math.max(next, stored.position.offset);

  if (change === 'reverted' && !mayLackRecords)
    throw NotOwnerError.outdated('The destination has records of a later topic with the same name.');
  if (change === 'rewound' && !mayLackRecords)
    throw NotOwnerError.outdated(
      `The destination has records of a partition from offset ${offset} on, but the log lacks them.`,
    );
  // No record has followed the last rewind, so no mark would show that this takeover has undone it.
  if (change === 'none' && hasTakenOver && isAtRewind(history))
    history = markRepeated(history, { start: offset, end: (await log.describe()).endOffset });
  if (change === 'rewound' || change === 'reverted')
    history = { ...history, epochs: epochs && { owner: epochs.owner, writer: epochs.owner } };
  const hasLost = change !== 'none' && change !== 'undeleted';
  const rewind = hasLost ? { offset, previousOffset } : undefined;
  return {
    history,
    change,
    rewind,
    hasTakenOver,
    mayLackRecords,
    rereadEnd: findRereadEnd(stored, followed),
  };
}

function findRereadEnd({ deliveries }: SinkHistory, { history, change }: FollowedLog): number | undefined {
  if (deliveries.next === 0) return undefined;
  // The offset is one of another topic.
  if (change !== 'none' && change !== 'rewound') return 0;
  return Math.min(deliveries.next, history.position.offset);
}

/** Whether the destination has received no record since the log last changed in any way. */
export function isAtChange({ branches, position }: SinkHistory): boolean {
  const { number, start } = branches.at(-1)!;
  return number > 0 && start === position.offset;
}

/** Whether the destination has received no record since its topic lost some. */
export function isAtRewind(history: SinkHistory): boolean {
  return isAtChange(history) && history.branches.at(-1)!.isRewind;
}

/** Without `migrate`, a history of an earlier format is not claimed. */
export function createOwnership(log: SinkLog, ownerEpoch: number | undefined, migrate?: Migrate): Ownership {
  return {
    claim(text) {
      if (migrate === undefined && hasEarlierFormat(text)) return undefined;
      const stored = parseStored(text, migrate);
      const claimed = withOwner(stored, ownerEpoch);
      return (ownerEpoch ?? 0) > (stored.epochs ?? NO_EPOCHS).owner ? formatHistory(claimed) : undefined;
    },
    verify: async (history) => void (await checkHistory({ position: 0, history }, log, ownerEpoch)),
  };
}

/** Returns the ownership for a connector's code, in whose scope the Kafka client must not run. */
export function confineOwnership(ownership: Ownership, scope: TaskScope): Ownership {
  return { ...ownership, verify: (history) => scope.callRuntime(() => ownership.verify(history)) };
}

/** @throws ConnectorFailure if the stored text is invalid */
export async function readHistory(text: string | undefined): Promise<SinkHistory> {
  return parseStored(text, await loadMigration(text));
}

/** Resolves to undefined unless an earlier release has stored the history. */
export async function loadMigration(text: string | undefined): Promise<Migrate | undefined> {
  if (!hasEarlierFormat(text)) return undefined;
  return (await import('@moldau/migrations/connect/migrate-history')).migrateHistory;
}

/** Format 0 starts with an offset instead of its number. */
export function hasEarlierFormat(text = ''): boolean {
  return /^\d/.test(text);
}

function parseStored(text: string | undefined, migrate: Migrate | undefined): SinkHistory {
  try {
    return parseHistory(migrate !== undefined && hasEarlierFormat(text) ? migrate(text!) : text);
  } catch (error) {
    throw new ConnectorFailure(errorMessage(error));
  }
}

/** @throws NotOwnerError */
function withOwner(history: SinkHistory, ownerEpoch: number | undefined): SinkHistory {
  const { owner, writer } = history.epochs ?? NO_EPOCHS;
  if (ownerEpoch === undefined) return { ...history, epochs: undefined };
  if (ownerEpoch < owner) throw NotOwnerError.replaced('the destination', owner, ownerEpoch);
  return { ...history, epochs: { owner: ownerEpoch, writer } };
}
