// Finds out whether a worker still has the locks of its records after a request has failed.
//
// A failed request does not tell the worker what the broker has done. Suppose that its connection breaks
// while it runs job 7, and while the acknowledgement of job 8 is in flight:
//
//   job 7   still locked for this worker, or already running in another worker?
//   job 8   accepted, or about to be delivered again?
//
// Kafka's client gives up both, so both can run twice. Assuming the best is wrong too: job 7 could run in two
// workers, and neither would know. A worker therefore marks both records as in doubt, and claims them from
// the partition's leader, which can be a new one. A claim is a ShareFetch that names the records and asks for
// no others. See docs/decisions/worker-sessions.md.
//
//                    granted                      rejected
//   running job      continues with a new lock    is aborted
//   finished job     is acknowledged again        needs no acknowledgement any more
//
// Invariants:
// - The acknowledgement of a record in doubt is sent only after its claim was granted.
// - The first request after a lost session is a claim.

import { ErrorCode } from '@moldau/protocol';
import type { HeldRecord, HeldRecords } from './held-records.ts';
import type { ShareBrokerSession, ShareFetchResult } from './share-broker-session.ts';
import { sharePartitionKey } from './share-session.ts';

/** For how long after a failed request a worker keeps claiming a finished job. */
const MAX_RESULT_AGE_MS = 600_000;
/** A granted claim is followed by an acknowledgement. If that keeps failing, this prevents a busy loop. */
export const CLAIM_INTERVAL_MS = 100;

/** All times are monotonic, in ms. */
export class LockRecovery {
  readonly #heldRecords: HeldRecords;
  /** The records in doubt, each with the time of the last request that has failed for it. */
  readonly #inDoubt = new Map<HeldRecord, number>();
  readonly #lostSessions = new Set<ShareBrokerSession>();
  readonly #claimedAt = new Map<ShareBrokerSession, number>();

  constructor(heldRecords: HeldRecords) {
    this.#heldRecords = heldRecords;
  }

  /** The records to claim. */
  get inDoubt(): HeldRecord[] {
    return [...this.#inDoubt.keys()];
  }

  /** The records in doubt whose acknowledgements wait for the claim. */
  get finished(): HeldRecord[] {
    return this.inDoubt.filter(({ acknowledgement }) => acknowledgement !== undefined);
  }

  isInDoubt(record: HeldRecord): boolean {
    return this.#inDoubt.has(record);
  }

  /** Marks records whose acknowledgement or renewal has failed. */
  doubt(records: readonly HeldRecord[], now: number): void {
    for (const record of records) this.#inDoubt.set(record, now);
  }

  /** Marks all records that a broker has locked, because a request to it has failed. */
  sessionLost(broker: ShareBrokerSession, now: number): void {
    this.#lostSessions.add(broker);
    this.doubt(this.#heldRecords.lockedBy(broker), now);
  }

  /**
   * Whether the broker needs a claim even if no record is in doubt. A lost response can have locked records
   * that the worker has never seen. The broker takes back those that the claim omits.
   */
  hasLostSession(broker: ShareBrokerSession): boolean {
    return this.#lostSessions.has(broker);
  }

  mayClaim(broker: ShareBrokerSession, now: number): boolean {
    return now >= (this.#claimedAt.get(broker) ?? -Infinity) + CLAIM_INTERVAL_MS;
  }

  /** Stops claiming the records that need no lock. Returns the finished ones, which can run again. */
  prune(now: number): HeldRecord[] {
    const unacknowledged: HeldRecord[] = [];
    for (const [record, failedAt] of this.#inDoubt) {
      // An unfinished job needs its lock until that expires. A finished one only waits to report its result.
      const isFinished = record.acknowledgement !== undefined;
      const needsLock = isFinished ? now <= failedAt + MAX_RESULT_AGE_MS : this.#heldRecords.has(record);
      if (needsLock) continue;
      this.#inDoubt.delete(record);
      if (isFinished) unacknowledged.push(record);
    }
    return unacknowledged;
  }

  /** Applies the response to a claim. Returns the finished records that need no acknowledgement any more. */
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
      // An error is no decision, for example from a former leader. The records stay in doubt.
      if (result.data.errorCode !== ErrorCode.NONE) continue;
      const granted = new Set(result.data.acquiredRecords.map(({ firstOffset }) => firstOffset));
      this.#heldRecords.renewed(result, [...granted], now, result.lockMs);
      for (const record of byPartition.get(sharePartitionKey(result)) ?? []) {
        this.#inDoubt.delete(record);
        record.broker = broker;
        const { acknowledgement } = record;
        if (granted.has(record.raw.offset)) {
          if (acknowledgement !== undefined) broker.addRecord(record, acknowledgement);
        } else if (acknowledgement === undefined) {
          // Another worker has the job, or has finished it. Do not wait until the lock seems to expire.
          this.#heldRecords.lose(record);
        } else {
          // The first acknowledgement has arrived after all, or the job is now another worker's to finish.
          settled.push(record);
        }
      }
    }
    return settled;
  }
}
