// Finds out whether the replication slot can continue from the stored position, and decides what the source
// does if it cannot. It does no I/O.
//
// Invariant: unless the config asks for it, the source repairs its topics only from the database that they
// came from. A repair from another database would delete their rows.

import type { CaptureConfig } from '../capture-config.ts';
import { formatLsn } from '../server/pgoutput.ts';
import type { SlotState } from '../server/server-state.ts';
import type { StoredPosition } from '../stream-position.ts';

export interface Gap {
  readonly kind: 'slot-ahead' | 'slot-invalidated' | 'slot-missing' | 'other-history';
  readonly reason: string;
}

/** With `skip`, the source continues from the slot and copies nothing. */
export type GapResponse = 'repair' | 'skip' | 'fail';

export interface GapCircumstances {
  readonly isSlotUsable: boolean;
  /** True if the publication still has a table that the source has captured through it. */
  readonly hasKnownTables: boolean;
}

export function findSlotGap(
  name: string,
  slot: Pick<SlotState, 'confirmedLsn' | 'invalidation'> | undefined,
  { highestLsn }: Pick<StoredPosition, 'highestLsn'>,
): Gap | undefined {
  const lost = `so the changes after LSN ${formatLsn(highestLsn)} cannot be read`;
  if (slot === undefined)
    return { kind: 'slot-missing', reason: `The replication slot ${name} does not exist, ${lost}.` };
  if (slot.invalidation !== undefined) {
    const reason = `PostgreSQL has invalidated the slot ${name} (${slot.invalidation}), ${lost}.`;
    return { kind: 'slot-invalidated', reason };
  }
  if (slot.confirmedLsn !== undefined && slot.confirmedLsn <= highestLsn) return undefined;
  const reason =
    `The slot ${name} is ahead of the stored offset, ${lost}. A failover or a restore of the brokers has ` +
    'lost records, unless the slot was advanced or recreated outside this source.';
  return { kind: 'slot-ahead', reason };
}

export function respondToGap(
  { kind }: Pick<Gap, 'kind'>,
  { configs, outbox, repairsGaps }: CaptureConfig,
  { isSlotUsable, hasKnownTables }: GapCircumstances,
): GapResponse {
  if (isSlotUsable && configs['offset.mismatch.strategy'] === 'trust_slot') return 'skip';
  if (configs['snapshot.mode'] === 'when_needed') return 'repair';
  if (!repairsGaps || kind === 'other-history') return 'fail';
  // The config may name the wrong database or slot, while the right slot still has the outbox's events.
  if (kind === 'slot-missing' && (!hasKnownTables || outbox !== undefined)) return 'fail';
  return 'repair';
}
