// Turns facts about a broker process into a health report.
//
// A problem does not affect liveness or readiness. Restarting a broker or removing it from service does not
// fix a full disk or an outage of a shared dependency.
import type { HEALTH_CHECKS, ProblemCode } from './health-checks.ts';
import { type SinkFacts, sinkProblems } from './sink-problems.ts';

export { PROBLEM_CODES } from './health-checks.ts';

/** How long a complete report waits for its probes. The slowest one fails after 10 seconds. */
export const COMPLETE_REPORT_WAIT_MS = 11_000;

const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const MIB = 2 ** 20;
/** Below this much free space, the broker is about to reject appends. */
const CRITICAL_FREE_BYTES = 64 * MIB;
/** Free space is low if it is below both this fraction of the disk and LOW_FREE_BYTES. */
const LOW_FREE_FRACTION = 0.1;
const LOW_FREE_BYTES = 10_240 * MIB;
const CERTIFICATE_WARNING_MS = 14 * DAY_MS;
const MAX_BACKUP_AGE_MS = 60_000;
/** Longer than an ordinary pg_dump. */
const MAX_SNAPSHOT_AGE_MS = 7_200_000;
/** A younger snapshot is a problem too if the journal grows quickly. */
const LARGE_JOURNAL = { ageMs: 300_000, bytes: 10_240 * MIB };
/** The advised limits of a cluster without a bucket. docs/operations/sizing.md derives them. */
const ADVISED_LOAD = { gigabytes: 100, megabytesPerSecond: 10 };
const LOAD_WARNING_FRACTION = 0.8;
const MAX_NAMED_PARTITIONS = 5;
const MAX_NAMED_BROKERS = 3;
const MAX_NAMED_CONNECTORS = 20;
const MAX_GC_BACKLOG_MS = 3_600_000;
/** Below 1, so that the warning comes before producers are slowed down. */
const MAX_MERGE_BACKLOG_RATIO = 0.5;

export interface CertificateExpiry {
  readonly listener: string;
  /** When the certificate or its CA expires, in ms since the Unix epoch. */
  readonly validUntilMs: number;
}

/** A broker of the cluster that did not respond to a request of this process. */
export interface UnreachableBroker {
  readonly id: number;
  /** Its `host:port` on the inter-broker listener. */
  readonly address: string;
  readonly reason: string;
}

/** A difference between a broker's CA or keys and the cluster's. The message includes the remedy. */
export type IdentityProblem = Pick<HealthProblem, 'severity' | 'message'>;

/** A connector that has work and makes no progress. */
export interface StalledConnector {
  readonly name: string;
  /** When `retention.ms` can delete its first waiting record, in ms since the Unix epoch. */
  readonly expiresAtMs?: number | undefined;
}

/** The state of the components that `moldau serve` runs beside the brokers. It is plain data. */
export interface ServiceFacts {
  /** When the HTTP listener's certificate or its CA expires. Undefined without TLS. */
  readonly httpValidUntilMs?: number | undefined;
  /** Why the schema registry cannot serve requests. Undefined if it can, or has not been used. */
  readonly registryError?: string | undefined;
  /** Why the built-in worker does not run its connectors. Undefined if it does, or has none. */
  readonly connectError?: string | undefined;
  /** The built-in worker's connectors that have failed or have set a table aside, on any broker. */
  readonly failedConnectors?: readonly string[] | undefined;
  readonly stalledConnectors?: readonly StalledConnector[] | undefined;
}

export interface DrillFacts extends Pick<HealthProblem, 'code' | 'values'> {
  readonly reason: string;
  readonly remedy: string;
  /** `collectors` includes applications. With `nothing`, the node closes the connections of applications. */
  readonly serves: 'nothing' | 'applications' | 'collectors';
}

export interface BackupFacts {
  /** How long ago the broker had the newest restorable state. Without a point, this is the uptime. */
  readonly ageMs: number;
  /** False until the backup is known to have a point that can be restored. */
  readonly hasPoint: boolean;
  /** Names a missing or invalid object, until a new full copy has replaced it. */
  readonly damage?: string | undefined;
  /** Why the last attempt failed. Undefined once a later one has succeeded. */
  readonly error: string | undefined;
  /** Why the newest points lack the records of a partition. */
  readonly unreadError?: string | undefined;
  /** Why the owner record cannot be checked. */
  readonly ownerError?: string | undefined;
  /** Why the next full copy has been failing for several minutes. */
  readonly fullCopyError?: string | undefined;
}

/** What has prevented PostgreSQL from vacuuming for the longest time. */
export interface OldestSnapshot {
  readonly kind: 'session' | 'prepared_transaction' | 'slot' | 'standby';
  /** The ID of the prepared transaction, the name of the slot, or else the backend's process ID. */
  readonly name: string;
  readonly ageMs: number;
  /** The size of the journal on disk, including dead rows. */
  readonly journalBytes: number;
}

/** The records of a whole cluster that has no bucket. */
export interface PostgresLoad {
  readonly bytes: number;
  readonly bytesPerSecond: number;
}

export interface ClusterFacts {
  /** True if no standby is known to have every commit, and the storage is not replicated either. */
  readonly lacksSynchronousStandby: boolean;
  /** True if partitions are offline because a failover of PostgreSQL may have lost their records. */
  readonly hasDoubts: boolean;
  /** The hosts whose processes keep the cluster from using this process's bucket. */
  readonly hostsWithoutBucket: readonly string[];
}

export interface HealthFacts extends Partial<ClusterFacts>, Omit<ServiceFacts, 'httpValidUntilMs'> {
  readonly nowMs: number;
  /** Why the last probe of PostgreSQL failed. Undefined if it succeeded, and for the local engine. */
  readonly postgresError: string | undefined;
  /** Undefined for the local engine. */
  readonly oldestSnapshot?: OldestSnapshot | undefined;
  /** See `LogStore.postgresLoad`. */
  readonly postgresLoad?: PostgresLoad | undefined;
  /** Why the last probe of object storage failed. Undefined if it succeeded, and for the local engine. */
  readonly objectStorageError: string | undefined;
  /** See `LogStore.gcBacklogMs`. */
  readonly gcBacklogMs?: number | undefined;
  /** See `LogStore.mergeBacklogRatio`. */
  readonly mergeBacklogRatio?: number | undefined;
  /** See `LogStore.erasureOverdueMs`. */
  readonly erasureOverdueMs?: number | undefined;
  /** `removed` means that another broker has confirmed that this process is no longer in the cluster. */
  readonly lease: 'held' | 'expired' | 'removed';
  /** Empty or absent for the local engine. */
  readonly unreachableBrokers?: readonly UnreachableBroker[];
  /** The disk's size and free space in bytes. Undefined if they are unknown, and for the cluster engine. */
  readonly disk: { readonly free: number; readonly total: number } | undefined;
  /** True while appends are rejected because a write found the disk full. */
  readonly isDiskFull: boolean;
  /** The partitions that cannot be read or written, as `topic-index`. */
  readonly offlinePartitions: readonly string[];
  readonly certificates: readonly CertificateExpiry[];
  /** Empty or absent for the local engine. */
  readonly identity?: readonly IdentityProblem[];
  readonly sinks?: SinkFacts | undefined;
  /** True during a switch. */
  readonly isFenced?: boolean;
  readonly drill?: DrillFacts | undefined;
  /** Undefined without `--backup`. */
  readonly backup?: BackupFacts | undefined;
  readonly hasDroppedBackup?: boolean;
}

export interface HealthProblem {
  /** The supervisor of `moldau serve --processes` adds `process`. */
  readonly id: (typeof HEALTH_CHECKS)[number] | 'process';
  readonly code: ProblemCode;
  /** The names, numbers and errors in `message`, for a translation. */
  readonly values: string[];
  /** The numbers of the supervised processes that have the problem. */
  readonly processes?: readonly number[];
  /** `critical`: requests fail now, or are about to. `warning`: they will fail unless an operator acts. */
  readonly severity: 'warning' | 'critical';
  readonly message: string;
  /** What an operator should do. */
  readonly action: string;
}

export interface HealthReport {
  /** The highest severity among the problems, or `ok`. */
  readonly status: 'ok' | HealthProblem['severity'];
  /** Critical problems come first. */
  readonly problems: readonly HealthProblem[];
}

export function assessHealth(facts: HealthFacts): HealthReport {
  const problems = [
    checkPostgres(facts),
    checkStandby(facts),
    checkOldestSnapshot(facts.oldestSnapshot),
    checkPostgresCapacity(facts.postgresLoad),
    checkObjectStorage(facts),
    checkBucketUse(facts),
    checkLease(facts),
    checkPeers(facts),
    checkGcBacklog(facts),
    checkMergeBacklog(facts.mergeBacklogRatio),
    checkErasure(facts),
    checkDisk(facts),
    checkPartitions(facts),
    ...facts.certificates.map((certificate) => checkCertificate(certificate, facts.nowMs)),
    ...(facts.identity ?? []).map(toIdentityProblem),
    checkRegistry(facts),
    checkConnect(facts),
    checkConnectors(facts),
    ...checkStalledConnectors(facts),
    ...(facts.sinks === undefined ? [] : sinkProblems(facts.sinks, facts.nowMs)),
    checkBackup(facts),
    checkFence(facts),
    checkDrill(facts),
  ];
  return toHealthReport(problems.filter((problem) => problem !== undefined));
}

/** Problems of the same severity keep their order. */
export function toHealthReport(found: readonly HealthProblem[]): HealthReport {
  const problems = found.toSorted(
    (a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'),
  );
  return { status: problems[0]?.severity ?? 'ok', problems };
}

export function describeUnreachable({ id, address, reason }: UnreachableBroker): string {
  return `cannot reach broker ${id} at ${address}: ${reason}`;
}

function checkPostgres({ postgresError }: HealthFacts): HealthProblem | undefined {
  if (postgresError === undefined) return undefined;
  return {
    id: 'postgres',
    code: 'postgres',
    values: [postgresError],
    severity: 'critical',
    message: `Cannot commit to PostgreSQL: ${postgresError}`,
    action:
      'Check PostgreSQL, its free space, its synchronous standby and the network path. The broker ' +
      'reconnects by itself, so do not restart it.',
  };
}

function checkStandby(facts: Partial<ClusterFacts>): HealthProblem | undefined {
  if (facts.lacksSynchronousStandby !== true) return undefined;
  return {
    id: 'postgres_standby',
    code: 'postgres_standby',
    values: [],
    severity: 'warning',
    message:
      'PostgreSQL has no synchronous standby with every commit, so a failover can lose acknowledged records.',
    action:
      'Name a physical standby in synchronous_standby_names. If your provider replicates the storage instead, ' +
      'set moldau.cluster.replicated.storage=true.',
  };
}

export function checkOldestSnapshot(snapshot: OldestSnapshot | undefined): HealthProblem | undefined {
  if (snapshot === undefined) return undefined;
  const { kind, name, ageMs, journalBytes } = snapshot;
  if (ageMs < (journalBytes < LARGE_JOURNAL.bytes ? MAX_SNAPSHOT_AGE_MS : LARGE_JOURNAL.ageMs))
    return undefined;
  const { holder, action } = {
    session: {
      holder: `The session with pid ${name}`,
      action: `Let it finish if PostgreSQL has enough disk space, or run "select pg_terminate_backend(${name})".`,
    },
    prepared_transaction: {
      holder: `The transaction ${name} in pg_prepared_xacts`,
      action: 'Have its owner end it with COMMIT PREPARED or ROLLBACK PREPARED.',
    },
    slot: {
      holder: `The replication slot ${name}`,
      action: "End the long query on the slot's standby. If the standby is gone for good, drop the slot.",
    },
    standby: {
      holder: `The standby with pid ${name} in pg_stat_replication`,
      action: 'End the long query on that standby, or turn its hot_standby_feedback off.',
    },
  }[kind];
  return {
    id: 'postgres_snapshot',
    code: `postgres_snapshot.${kind}`,
    values: [name, String(Math.floor(ageMs / 60_000)), String(toMib(journalBytes))],
    severity: 'warning',
    message:
      `${holder} has prevented PostgreSQL from vacuuming for at least ${Math.floor(ageMs / 60_000)} minutes. ` +
      `The journal has grown to ${toMib(journalBytes)} MiB.`,
    action,
  };
}

function checkPostgresCapacity(load: PostgresLoad | undefined): HealthProblem | undefined {
  if (load === undefined) return undefined;
  const { gigabytes, megabytesPerSecond } = ADVISED_LOAD;
  const size = load.bytes / 1e9;
  const rate = load.bytesPerSecond / 1e6;
  if (Math.max(size / gigabytes, rate / megabytesPerSecond) < LOAD_WARNING_FRACTION) return undefined;
  return {
    id: 'postgres_capacity',
    code: 'postgres_capacity',
    values: [size.toFixed(0), rate.toFixed(1), String(gigabytes), String(megabytesPerSecond)],
    severity: 'warning',
    message:
      `PostgreSQL stores ${size.toFixed(0)} GB of records, and receives ${rate.toFixed(1)} MB/s. A cluster ` +
      `without a bucket is advised up to ${gigabytes} GB and ${megabytesPerSecond} MB/s.`,
    action: 'Add --bucket with a rolling restart. Otherwise shorten the retention, or compress the records.',
  };
}

function checkObjectStorage({ objectStorageError }: HealthFacts): HealthProblem | undefined {
  if (objectStorageError === undefined) return undefined;
  return {
    id: 'object_storage',
    code: 'object_storage',
    values: [objectStorageError],
    severity: 'critical',
    message: `Cannot use object storage: ${objectStorageError}`,
    action:
      "Check the object store, the network path and the broker's credentials. The broker retries by itself.",
  };
}

function checkBucketUse({ hostsWithoutBucket = [] }: HealthFacts): HealthProblem | undefined {
  if (hostsWithoutBucket.length === 0) return undefined;
  const hosts = hostsWithoutBucket.slice(0, MAX_NAMED_BROKERS).join(', ');
  return {
    id: 'unused_bucket',
    code: 'unused_bucket',
    values: [hosts],
    severity: 'warning',
    message: `The bucket is not used yet, because the brokers on ${hosts} have none, or another one.`,
    action: 'Restart those brokers one at a time, with the same --bucket.',
  };
}

function checkGcBacklog({ gcBacklogMs = 0 }: HealthFacts): HealthProblem | undefined {
  if (gcBacklogMs <= MAX_GC_BACKLOG_MS) return undefined;
  return {
    id: 'gc_backlog',
    code: 'gc_backlog',
    values: [String(Math.floor(gcBacklogMs / 60_000))],
    severity: 'warning',
    message:
      `Garbage collection has been behind for ${Math.floor(gcBacklogMs / 60_000)} minutes, so deleted ` +
      'records stay in the bucket.',
    action:
      'Search the log for storage.gc_failed, and check that the brokers may delete objects. After a very ' +
      'large deletion, wait.',
  };
}

export function checkMergeBacklog(ratio = 0): HealthProblem | undefined {
  if (ratio <= MAX_MERGE_BACKLOG_RATIO) return undefined;
  return {
    id: 'merge_backlog',
    code: 'merge_backlog',
    values: [String(Math.round(100 * ratio))],
    severity: 'warning',
    message: `The merge backlog is at ${Math.round(100 * ratio)}% of the limit above which producers are slowed down.`,
    action:
      'Search the log for storage.merge_failed. If merges succeed, add brokers or give them more memory.',
  };
}

function checkErasure({ erasureOverdueMs = 0 }: HealthFacts): HealthProblem | undefined {
  if (erasureOverdueMs === 0) return undefined;
  return {
    id: 'erasure',
    code: 'erasure',
    values: [String(Math.ceil(erasureOverdueMs / 60_000))],
    severity: 'warning',
    message: `The erasure of deleted records from the bucket is ${Math.ceil(erasureOverdueMs / 60_000)} minutes overdue.`,
    action:
      'Search the log of each broker for storage.erasure_failed. If there is no failure, add brokers, because ' +
      'each process rewrites one object at a time.',
  };
}

function checkLease({ lease }: HealthFacts): HealthProblem | undefined {
  if (lease === 'held') return undefined;
  return {
    id: 'lease',
    code: `lease.${lease}`,
    values: [],
    severity: 'critical',
    message:
      lease === 'removed'
        ? 'The lease of this process has expired, and other brokers have taken over its partitions.'
        : 'The lease of this process has expired, because it could not be renewed in PostgreSQL.',
    action: 'Restore the connection from this machine to PostgreSQL. The process then rejoins by itself.',
  };
}

function checkPeers({
  unreachableBrokers = [],
  postgresError,
  lease,
}: HealthFacts): HealthProblem | undefined {
  // Brokers authenticate each other through PostgreSQL, so its outage would be reported twice.
  if (unreachableBrokers.length === 0 || postgresError !== undefined || lease !== 'held') return undefined;
  const named = unreachableBrokers.slice(0, MAX_NAMED_BROKERS).map(describeUnreachable);
  const unnamed = unreachableBrokers.length - named.length;
  return {
    id: 'peers',
    code: 'peers',
    values: [
      String(unreachableBrokers.length),
      unreachableBrokers
        .slice(0, MAX_NAMED_BROKERS)
        .map(({ address, reason }) => `${address} (${reason})`)
        .join(', '),
    ],
    severity: 'critical',
    message:
      `This process ${named.join('; ')}${unnamed > 0 ? `; and ${unnamed} more` : ''}. ` +
      'Transactions, share groups and schedules that involve both brokers wait.',
    action:
      'Allow connections between all brokers on the inter-broker listener, and check its address in ' +
      'advertised.listeners. The brokers reconnect by themselves.',
  };
}

function checkDisk({ disk, isDiskFull }: HealthFacts): HealthProblem | undefined {
  const isLow = disk !== undefined && disk.free < Math.min(disk.total * LOW_FREE_FRACTION, LOW_FREE_BYTES);
  if (!isDiskFull && !isLow) return undefined;
  const isCritical = isDiskFull || disk === undefined || disk.free < CRITICAL_FREE_BYTES;
  const isFull = isDiskFull || disk === undefined;
  return {
    id: 'disk_space',
    code: isFull ? 'disk_space.full' : 'disk_space.low',
    values: isFull ? [] : [disk.free, disk.total].map(toMib).map(String),
    severity: isCritical ? 'critical' : 'warning',
    message: isFull
      ? 'The disk of the data directory is full, so produce requests are rejected.'
      : `The disk of the data directory has ${toMib(disk.free)} MiB free of ${toMib(disk.total)} MiB.`,
    action:
      'Lower retention.ms or retention.bytes, delete records or topics, or enlarge the volume. All of these ' +
      'work on a full disk, and writes resume by themselves. Do not delete files in the data directory.',
  };
}

const toMib = (bytes: number): number => Math.floor(bytes / MIB);

function checkPartitions({ offlinePartitions, hasDoubts }: HealthFacts): HealthProblem | undefined {
  if (offlinePartitions.length === 0) return undefined;
  const unnamed = offlinePartitions.length - MAX_NAMED_PARTITIONS;
  const names = offlinePartitions.slice(0, MAX_NAMED_PARTITIONS).join(', ');
  const problem = {
    id: 'offline_partitions',
    values: [String(offlinePartitions.length), names] as string[],
    severity: 'critical',
    message: `Partitions are offline: ${names}${unnamed > 0 ? ` and ${unnamed} more` : ''}.`,
  } as const;
  if (hasDoubts === true)
    return {
      ...problem,
      code: 'offline_partitions.doubt',
      message: `${problem.message} A failover of PostgreSQL may have lost their newest records.`,
      action: 'To serve them without those records, run "moldau takeover --cluster URL --accept-data-loss".',
    };
  return {
    ...problem,
    code: 'offline_partitions',
    action:
      'Find the cause in the log. If files are inaccessible, fix that, and the partitions come back within ' +
      'a minute. After a device error, restart the broker. A broker repairs corrupt files from its backup. ' +
      'Otherwise "moldau doctor" diagnoses them, and "moldau cluster status" shows stopped brokers.',
  };
}

function checkCertificate(
  { listener, validUntilMs }: CertificateExpiry,
  nowMs: number,
): HealthProblem | undefined {
  if (validUntilMs - nowMs > CERTIFICATE_WARNING_MS) return undefined;
  const hasExpired = validUntilMs <= nowMs;
  const time = new Date(validUntilMs).toISOString();
  return {
    id: 'certificate',
    code: hasExpired ? 'certificate.expired' : 'certificate.expiring',
    values: [listener, time],
    severity: hasExpired ? 'critical' : 'warning',
    message: `The certificate of the listener ${listener}, or its CA, ${hasExpired ? 'expired' : 'expires'} at ${time}.`,
    action:
      'Replace the certificate file, which is reloaded without a restart. With --secure, run ' +
      '"moldau certificates renew". If "moldau certificates show" says that the CA expires, replace it with ' +
      '"moldau certificates rotate-ca".',
  };
}

function checkRegistry({ registryError }: HealthFacts): HealthProblem | undefined {
  if (registryError === undefined) return undefined;
  return {
    id: 'schema_registry',
    code: 'schema_registry',
    values: [registryError],
    severity: 'critical',
    message: `The schema registry is unavailable. ${registryError}`,
    action: 'Restore or correct its topic, but do not delete it. The registry recovers by itself.',
  };
}

function checkConnect({ connectError }: HealthFacts): HealthProblem | undefined {
  if (connectError === undefined) return undefined;
  return {
    id: 'connect',
    code: 'connect',
    values: [connectError],
    severity: 'warning',
    message: `The connectors are interrupted. ${connectError}`,
    action: 'Find the cause in the log. If a connector crashes the worker, pause or correct that connector.',
  };
}

/** Omits the errors, which can quote configs and records, and need more permissions than this report. */
function checkConnectors({ failedConnectors: names = [] }: HealthFacts): HealthProblem | undefined {
  if (names.length === 0) return undefined;
  const omitted = names.length - MAX_NAMED_CONNECTORS;
  const list = names.slice(0, MAX_NAMED_CONNECTORS).join(', ') + (omitted > 0 ? ` and ${omitted} more` : '');
  return {
    id: 'connector',
    code: 'connector',
    values: [String(names.length), names.slice(0, MAX_NAMED_CONNECTORS).join(', ')],
    severity: 'warning',
    message:
      names.length === 1
        ? `The connector ${list} has failed, or has set a table aside.`
        : `The connectors ${list} have failed, or have set tables aside.`,
    action: 'Find the cause with "moldau connect status". Correct it, and run "moldau connect restart NAME".',
  };
}

/** Lists the connectors whose records expire first. It omits the errors, like `checkConnectors`. */
function checkStalledConnectors({ stalledConnectors = [], nowMs }: HealthFacts): HealthProblem[] {
  return stalledConnectors
    .toSorted((a, b) => (a.expiresAtMs ?? Number.MAX_VALUE) - (b.expiresAtMs ?? Number.MAX_VALUE))
    .slice(0, MAX_NAMED_CONNECTORS)
    .map(({ name, expiresAtMs }) => {
      const leftMs = Math.max(0, (expiresAtMs ?? Infinity) - nowMs);
      const hours = expiresAtMs === undefined ? '' : String(Math.floor(leftMs / HOUR_MS));
      const when = leftMs < HOUR_MS ? 'less than an hour' : `${hours} ${hours === '1' ? 'hour' : 'hours'}`;
      const expiry = hours === '' ? '' : ` Retention can delete its waiting records in ${when}.`;
      return {
        id: 'stalled_connector',
        code: 'stalled_connector',
        values: [name, hours],
        severity: leftMs < DAY_MS ? 'critical' : 'warning',
        message: `The connector ${name} has work, but makes no progress.${expiry}`,
        action:
          'Find the cause with "moldau connect status". To give a sink more time, raise retention.ms of its ' +
          'topics, and retention.bytes if it is set.',
      };
    });
}

function checkBackup({ backup, hasDroppedBackup }: HealthFacts): HealthProblem | undefined {
  if (hasDroppedBackup === true)
    return {
      id: 'backup',
      code: 'backup.dropped',
      values: [],
      severity: 'warning',
      message:
        'This data has had a backup, but the broker runs without --backup. New records are in no backup.',
      action: 'Restart the broker with its --backup. To give up the backup, run "moldau takeover".',
    };
  if (backup === undefined) return undefined;
  const { ageMs, hasPoint, damage, error, unreadError, fullCopyError } = backup;
  if (damage !== undefined)
    return {
      id: 'backup',
      code: 'backup.damaged',
      values: [damage, error ?? ''],
      severity: 'warning',
      message: `The backup is damaged. ${damage} ${error ?? 'A new full copy is in progress.'}`,
      action: 'Find out what changes the store, such as a lifecycle rule. The broker repairs the backup.',
    };
  if (unreadError !== undefined && error === undefined && ageMs > MAX_BACKUP_AGE_MS)
    return {
      id: 'backup',
      code: 'backup.unread',
      values: [unreadError],
      severity: 'warning',
      message: `The backup continues without a partition that the broker cannot read. ${unreadError}`,
      action: 'Repair the partition. Until then, a restore lacks its newest records.',
    };
  // A short outage is no problem, unless the backup has not worked since the startup.
  if (ageMs <= MAX_BACKUP_AGE_MS && (hasPoint || error === undefined)) {
    if (fullCopyError === undefined) return undefined;
    return {
      id: 'backup',
      code: 'backup.full_copy',
      values: [fullCopyError],
      severity: 'warning',
      message: `The backup is up to date, but nothing expires because its next full copy fails. ${fullCopyError}`,
      action: 'Remove the cause. The broker retries by itself, and clients are not affected.',
    };
  }
  const unconfirmed = backup.ownerError === undefined ? '' : ' The broker would not notice a takeover.';
  const state = hasPoint
    ? `The newest point of the backup is ${Math.floor(ageMs / 1000)} seconds old.`
    : 'The backup has not stored a point since the broker started.';
  return {
    id: 'backup',
    code: hasPoint ? 'backup.old' : 'backup.no_point',
    values: [error ?? '', backup.ownerError ?? '', String(Math.floor(ageMs / 1000))],
    severity: 'warning',
    message: `${state}${unconfirmed} ${error ?? 'The upload is in progress.'}`,
    action:
      'Check the location of --backup, its credentials and its bandwidth. The broker retries and catches up ' +
      'by itself, and clients are not affected.',
  };
}

function checkFence({ isFenced }: HealthFacts): HealthProblem | undefined {
  if (isFenced !== true) return undefined;
  return {
    id: 'fence',
    code: 'fence',
    values: [],
    severity: 'critical',
    message: 'This node is fenced by the switch of a move, so it serves no applications.',
    action: 'If this lasts, "moldau mirror status NAME" shows what the node is waiting for.',
  };
}

function checkDrill({ drill }: HealthFacts): HealthProblem | undefined {
  if (drill === undefined) return undefined;
  const { code, values, reason, remedy, serves } = drill;
  const effect = {
    nothing: 'It serves no applications, runs no connectors and writes no backup.',
    applications: 'It runs no connectors and writes no backup.',
    collectors: 'It runs no connectors except collectors, and writes no backup.',
  }[serves];
  return {
    id: 'drill',
    code,
    values,
    // Any other drill can be the node that real clients use.
    severity: serves === 'applications' ? 'warning' : 'critical',
    message: `${reason} ${effect}`,
    action: remedy,
  };
}

function toIdentityProblem(problem: IdentityProblem): HealthProblem {
  return {
    id: 'identity',
    code: 'identity',
    values: [problem.message],
    ...problem,
    action: 'Give every broker the same CA and keys. "moldau cluster identity" shows those of the cluster.',
  };
}
