// Decides whether this copy of the cluster may use the replication slot. A copy that advanced the slot would
// take changes away from the real one, and outbox events cannot be copied again.
//
//     the slot's claim    the slot                          result
//     a higher epoch      anywhere                          wait: another cluster has taken over
//     a lower epoch       anywhere                          claim it, and evict its client
//     the same epoch      after an offset of that epoch     wait: this cluster can be an old snapshot
//
// Invariant: the claim is checked after the stream has started, and before each confirmed position. A new
// owner reads the slot only after its claim, when the slot is idle, so no former owner moves it afterwards.

import { NotOwnerError } from '@moldau/connect/toolkit';
import type { CaptureConfig } from './capture-config.ts';
import type { Catalog } from './server/database.ts';
import { formatLsn } from './server/pgoutput.ts';
import type { SlotState } from './server/server-state.ts';
import type { StoredPosition } from './stream-position.ts';

export class SlotOwner {
  /** Undefined for Apache Kafka, which passes every check. */
  readonly epoch: number | undefined;
  readonly #config: CaptureConfig;

  constructor(config: CaptureConfig, epoch: number | undefined) {
    this.#config = config;
    this.epoch = epoch;
  }

  /** @throws NotOwnerError if another cluster has taken over */
  async checkClaim(catalog: Catalog): Promise<'owned' | 'unclaimed'> {
    if (this.epoch === undefined) return 'owned';
    const claimed = await catalog.readClaim();
    if (claimed > this.epoch)
      throw NotOwnerError.replaced(`the slot ${this.#config.slot}`, claimed, this.epoch);
    return claimed === this.epoch ? 'owned' : 'unclaimed';
  }

  /** @throws NotOwnerError if the slot is ahead, and no takeover explains that */
  checkPosition(slot: SlotState | undefined, stored: StoredPosition | undefined): void {
    const { slot: name, configs } = this.#config;
    if (this.epoch === undefined || stored?.ownerEpoch !== this.epoch) return;
    if (slot?.confirmedLsn === undefined || slot.confirmedLsn <= stored.highestLsn) return;
    // The previous session can have created this slot, and stopped before its first commit.
    if (stored.replacedSlot === `${slot.database}/${name}`) return;
    if (configs['offset.mismatch.strategy'] === 'trust_slot') return;
    throw NotOwnerError.outdated(
      `The slot ${name} is ahead of the stored offset ${formatLsn(stored.highestLsn)}, so another client has advanced or recreated it.`,
    );
  }
}
