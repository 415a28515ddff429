// Tracks the records of a worker whose locks are in doubt, until the partition's leader has decided.
//
//   held or acknowledged ── a request failed ──> in doubt ── claim ──┬── granted: held, or acknowledged again
//                                                                    └── rejected: the lock is lost
//
// Invariants:
// - The acknowledgement of a record in doubt is sent only after its claim was granted.
// - The first request after a lost session is a claim, even for no record. The broker then takes back the
//   records of a response that never arrived.

import { ErrorCode } from '@moldau/protocol';
import type { HeldRecord, HeldRecords } from './held-records.ts';
import type { ShareBrokerSession, ShareFetchResult } from './share-broker-session.ts';
import { sharePartitionKey } from './share-session.ts';

/** For how long a worker tries to deliver a job's result. */
const MAX_RESULT_AGE_MS = 600_000;
/** The time between two claims, in case the acknowledgements keep failing. */
export const CLAIM_INTERVAL_MS = 100;

export class LockRecovery {
  readonly #held: HeldRecords;
  /** The records in doubt, each with the monotonic time at which its claim is given up. */
  readonly #inDoubt = new Map<HeldRecord, number>();
  readonly #lostSessions = new Set<ShareBrokerSession>();
  readonly #claimedAt = new Map<ShareBrokerSession, number>();

  constructor(held: HeldRecords) {
    this.#held = held;
  }

  /** The records whose acknowledgements wait for a claim. */
  get unsent(): HeldRecord[] {
    return this.#inDoubt
      .keys()
      .filter(({ acknowledgement }) => acknowledgement !== undefined)
      .toArray();
  }

  has(held: HeldRecord): boolean {
    return this.#inDoubt.has(held);
  }

  add(records: readonly HeldRecord[], now: number): void {
    for (const held of records) this.#inDoubt.set(held, now + MAX_RESULT_AGE_MS);
  }

  sessionLost(broker: ShareBrokerSession, now: number): void {
    this.#lostSessions.add(broker);
    this.add(this.#held.lockedBy(broker), now);
  }

  hasLostSession(broker: ShareBrokerSession): boolean {
    return this.#lostSessions.has(broker);
  }

  mayClaim(broker: ShareBrokerSession, now: number): boolean {
    return now >= (this.#claimedAt.get(broker) ?? -Infinity) + CLAIM_INTERVAL_MS;
  }

  /** The records to claim. */
  get records(): HeldRecord[] {
    return [...this.#inDoubt.keys()];
  }

  /** Forgets the records that the worker no longer needs. Returns those whose result it gives up. */
  prune(now: number): HeldRecord[] {
    const expired: HeldRecord[] = [];
    for (const [held, until] of this.#inDoubt) {
      if (held.acknowledgement === undefined ? this.#held.has(held) : now <= until) continue;
      this.#inDoubt.delete(held);
      if (held.acknowledgement !== undefined) expired.push(held);
    }
    return expired;
  }

  /** Applies the response to a claim. Returns the acknowledged records that were not granted. */
  resolve(
    broker: ShareBrokerSession,
    claimed: readonly HeldRecord[],
    results: readonly ShareFetchResult[],
    now: number,
  ): HeldRecord[] {
    this.#claimedAt.set(broker, now);
    this.#lostSessions.delete(broker);
    const byPartition = Map.groupBy(claimed, ({ partition }) => sharePartitionKey(partition));
    const settled: HeldRecord[] = [];
    for (const result of results) {
      if (result.data.errorCode !== ErrorCode.NONE) continue;
      const granted = new Set(result.data.acquiredRecords.map(({ firstOffset }) => firstOffset));
      this.#held.renewed(result, [...granted], now, result.lockMs);
      for (const held of byPartition.get(sharePartitionKey(result)) ?? []) {
        this.#inDoubt.delete(held);
        held.broker = broker;
        if (held.acknowledgement === undefined) {
          if (!granted.has(held.raw.offset)) this.#held.lose(held);
        } else if (granted.has(held.raw.offset)) broker.addRecord(held, held.acknowledgement);
        else settled.push(held);
      }
    }
    return settled;
  }
}
