// Errors for a broker whose database is not, or no longer, the cluster's, with instructions for the operator.
import type { BlockReason } from './ownership-tables.ts';

/**
 * Why a broker cannot use a database. A takeover (`moldau takeover`) makes a database the cluster's.
 * - Any BlockReason: brokers must not use the database until an operator runs a takeover. See `CAUSES`.
 * - `recovered`: the server has a new timeline, but was no running standby.
 * - `relocated`: the server has restarted at another address, and the broker's data directory is new.
 * - `bucket-behind`: the bucket lacks an ownership object (under `owner/`) that the database has written.
 * - `superseded`: the database went through a takeover while this broker was running.
 * - `metadata-lost`: a new server lacks metadata that this running broker has seen.
 * - `owner`: read-only mode was requested on the cluster's own database.
 * - `empty`: read-only mode was requested on a database without a cluster.
 */
export type OwnershipErrorCode =
  | BlockReason
  | 'recovered'
  | 'relocated'
  | 'bucket-behind'
  | 'superseded'
  | 'metadata-lost'
  | 'owner'
  | 'empty';

export class OwnershipError extends Error {
  override readonly name = 'OwnershipError';
  readonly code: OwnershipErrorCode;

  /** @param bucket the name of the bucket, if the error concerns it */
  constructor(code: OwnershipErrorCode, database: string, bucket?: string) {
    const use = bucket === undefined ? 'used' : `used with ${bucket}`;
    super(`PostgreSQL ${database} cannot be ${use}. ${explainOwnership(code)}`);
    this.code = code;
  }
}

const CAUSES: Readonly<Record<OwnershipErrorCode, string>> = {
  behind:
    'The bucket has advanced without this database. The database is a copy, a restored backup or a stale ' +
    'standby, or another database has taken the bucket over. Acknowledged records may be missing from it.',
  copy: "The database is a copy of the cluster's, such as a restored dump.",
  recovered:
    'The server was recovered from a backup, or it is a standby that was not running when its primary ' +
    'failed. Acknowledged records may be missing from it.',
  relocated:
    'The brokers last used this database at another address, so it can be a snapshot or a clone. If only ' +
    'the address has changed, first start a broker that still has its data directory.',
  lost:
    'The database has lost commits that it had acknowledged. A stale standby was promoted, or a backup was ' +
    'restored.',
  'read-only': 'The database is a copy that was used in read-only mode.',
  takeover: 'A takeover began and did not finish.',
  'bucket-behind':
    'The bucket lacks the newest objects under owner/. They were deleted, or the bucket is a restored or ' +
    'incomplete copy. Run "moldau cluster verify" to look for missing records.',
  superseded: 'The database went through a takeover while this broker was running. Restart the broker.',
  'metadata-lost':
    'A failover has lost a change of the metadata that this broker has seen, such as a new topic. Restart the ' +
    'broker, and run "moldau takeover --cluster URL", which first shows what is lost.',
  owner:
    "The database is the cluster's own, and --read-only is for copies. Start without --read-only, or check " +
    'that --cluster names the copy.',
  empty: 'The database has no cluster, and --read-only is for copies. Restore a backup into it first.',
};

const REMEDIES =
  'If the up-to-date database still exists, point the brokers at it. Otherwise there are two choices. ' +
  'For a drill, start with --read-only, which runs no connectors. To continue the cluster on this database, ' +
  'run "moldau takeover --cluster URL", which first shows what is lost.';

/** Returns the cause of the error and the remedy, in full sentences. */
export function explainOwnership(code: OwnershipErrorCode): string {
  return ['superseded', 'metadata-lost', 'owner', 'empty'].includes(code)
    ? CAUSES[code]
    : `${CAUSES[code]} ${REMEDIES}`;
}
