// The functions that have an error or recovery branch which the simulations reach rarely or never.
// `npm run simulate -- --branches` counts and prints these too, but does not fail for them.
//
// Remove an entry once its branches are reached reliably. Do not add one for new code: extend a simulation.

/** @param name the file and the function, separated by a space */
export function isKnownGap(name: string): boolean {
  const [file, owner] = name.split(' ') as [string, string];
  return KNOWN_GAPS[file]?.split(' ').includes(owner) === true;
}

const KNOWN_GAPS: Readonly<Record<string, string>> = {
  // The real PostgreSQL client and the health checks run only in the `cluster` and `operations` suites.
  'storage/cluster/measured-object-store.ts': '#measure',
  'storage/cluster/object-store-probe.ts': 'getIfExists',
  'storage/cluster/storage-health.ts': '#track exists probe',
  'storage/cluster/store-identity.ts': 'exists',
  'storage/postgres/connection-check.ts': 'checkConnections',
  'storage/postgres/migrate.ts': 'applyMigration',
  'storage/postgres/postgres-address.ts': 'parseClientConfig',
  'storage/postgres/postgres-connection.ts': '#run close connectPostgres connectTo connectWithPasswordFile',
  'storage/postgres/postgres-database.ts': '#connectAndListen #open inTransaction transaction',
  'storage/postgres/postgres-metrics.ts': '#time measure',
  // No workload sends this request, or this invalid input, while its coordinator fails.
  'coordinator/group/classic/classic-group.ts': 'parseSubscribedTopics',
  'coordinator/group/consumer/online-migration.ts': 'decodeEmbedded',
  'coordinator/group/offsets/txn-offset-requests.ts': 'commit completeTransaction',
  'coordinator/group/streams/streams-requests.ts': 'handleTopologyDescriptionUpdate',
  'coordinator/runtime/coordinator-runtime.ts': '#executeParts #runInternalDecision',
  'coordinator/share/share-coordinator.ts': '#decide',
  'coordinator/transaction/transaction-requests.ts':
    'decideWithProducerId handleListTransactions initIdempotentProducer verify',
  'coordinator/transaction/transaction-shards.ts': '#complete #evict',
  // No simulation fails this call of the cluster engine often enough.
  'storage/cluster/cluster-log-store.ts': '#applyRetention #run',
  'storage/cluster/cluster-partition-log.ts': '#moveStart',
  'storage/cluster/group-commit.ts': '#run',
  'storage/cluster/maintenance/maintenance.ts': 'replace',
  'storage/cluster/ownership/bucket-ownership.ts': 'admitReadOnly close reportLoss',
  'storage/cluster/ownership/generations.ts': '#read',
  // These need a particular corruption, or a fault at a call that no simulation aims at yet.
  'storage/batches.ts': 'readMarker',
  'storage/compaction/batch-cleaner.ts': '#unlessUnreadable',
  'storage/local/carry-over.ts': 'applyTo',
  'storage/local/compaction/swap-record.ts': 'readSwapRecord',
  'storage/local/compaction/swap.ts': 'writeSwapRecord',
  'storage/local/disk-state.ts': '#checkSpace',
  'storage/local/local-log-store.ts': '#checkAllFiles',
  'storage/local/partition/corruption.ts': 'isAccessError runUnlessInaccessible runUnlessOffline',
  'storage/local/recovery.ts': 'recoverStore removedPartitions',
  'storage/local/segment/file-pool.ts': '#takeHandle',
  'storage/local/segment/read-cache.ts': '#search',
  'storage/local/space-reserve.ts': 'refillInBackground',
  'storage/local/topic-names.ts': 'register',
  'storage/local/wal-replay.ts':
    '#apply #checkDirectWrite #checkSegment #confine #recoverDirectWrite #replayFrame recoverDirectWrite replayRange rewriteDirectWrite',
  'storage/local/wal/wal-files.ts': '#takeNext',
  'storage/local/wal/wal-scan.ts': '#scanFile quarantine readHeader run',
  'storage/time/local-clock.ts': 'openLocalClock parseCheckpoint',
};
