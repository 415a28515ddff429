// Collects the facts for the health report of a broker process, and decides whether the process is ready.
//
// Invariant: an outage of PostgreSQL or object storage alone does not make the process unready. The outage
// might affect every broker, and a load balancer would then remove all of them.
import type { Clock } from '@moldau/runtime';
import type { ProcessContext } from '../api/context.ts';
import { CachedProbe } from '../instrumentation/health/cached-probe.ts';
import {
  assessHealth,
  type BackupFacts,
  type CertificateExpiry,
  type ClusterFacts,
  COMPLETE_REPORT_WAIT_MS,
  type HealthFacts,
  type HealthReport,
  type IdentityProblem,
  type OldestSnapshot,
  type ServiceFacts,
  type UnreachableBroker,
} from '../instrumentation/health/health-report.ts';
import { HEALTH_CHECKS } from '../instrumentation/health/health-checks.ts';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { isFrozen } from '../metadata-image/mirrored-topic.ts';
import type { StorageService } from '../storage/partition-log.ts';

/** How long the result of a probe is reused. Each probe of object storage costs a PUT and a GET. */
const SERVICE_PROBE_MAX_AGE_MS = 10_000;
const DISK_PROBE_MAX_AGE_MS = 1000;
/** Short enough for a metrics scrape. */
const DEFAULT_MAX_WAIT_MS = 250;
/** A partition is unopened for a moment after it is created or moved. After this long, it is offline. */
const OPEN_GRACE_MS = 10_000;

interface HealthSources extends Pick<
  ProcessContext,
  'clock' | 'metadata' | 'logs' | 'partitions' | 'holdsLease' | 'owner'
> {
  /** Resolves to the brokers that this process cannot reach. Never rejects. */
  readonly probePeers: () => Promise<readonly UnreachableBroker[]>;
  readonly oldestSnapshot?: (() => OldestSnapshot | undefined) | undefined;
  readonly describeCluster?: (() => ClusterFacts) | undefined;
}

interface PeerProbeResult {
  /** The live brokers when the probe started. */
  readonly brokers: MetadataImage['brokers'];
  readonly unreachable: readonly UnreachableBroker[];
}

export class ProcessHealth {
  readonly #sources: HealthSources;
  readonly #isRemoved: () => boolean;
  readonly #postgres: CachedProbe<string | undefined>;
  readonly #objectStorage: CachedProbe<string | undefined>;
  readonly #peers: CachedProbe<PeerProbeResult>;
  readonly #disk: CachedProbe<HealthFacts['disk']>;
  readonly #certificates = new Map<string, () => number>();
  #identityProblems = (): readonly IdentityProblem[] => [];
  #backup = (): BackupFacts | undefined => undefined;
  #services = (): ServiceFacts => ({});
  /** When each unopened partition was first seen, in monotonic time. */
  #unopenedSince = new Map<string, number>();

  /** @param isRemoved returns true while the process rejects clients after its removal from the cluster */
  constructor(sources: HealthSources, isRemoved: () => boolean) {
    const { clock, logs } = sources;
    this.#sources = sources;
    this.#isRemoved = isRemoved;
    this.#postgres = createServiceProbe(clock, logs, 'postgres');
    this.#objectStorage = createServiceProbe(clock, logs, 'object_store');
    this.#peers = new CachedProbe(clock, SERVICE_PROBE_MAX_AGE_MS, async () => ({
      brokers: sources.metadata.image.brokers,
      unreachable: await sources.probePeers(),
    }));
    this.#disk = new CachedProbe(clock, DISK_PROBE_MAX_AGE_MS, async () => {
      const space = await logs.space().catch(() => undefined);
      return space !== undefined && space.total > 0 ? space : undefined;
    });
  }

  /** Why clients should not be sent to this process, or undefined if it is ready. */
  get notReadyReason(): string | undefined {
    if (this.#identityProblems().some(({ severity }) => severity === 'critical'))
      return "the CA differs from the cluster's";
    return this.#isRemoved() ? 'removed from the cluster' : undefined;
  }

  get #expiries(): CertificateExpiry[] {
    const { httpValidUntilMs } = this.#services();
    return [
      ...[...this.#certificates].map(([listener, validUntil]) => ({ listener, validUntilMs: validUntil() })),
      ...(httpValidUntilMs === undefined ? [] : [{ listener: 'HTTP', validUntilMs: httpValidUntilMs }]),
    ];
  }

  /** Includes a listener's certificate in the report. */
  watchCertificate(listener: string, validUntilMs: () => number): void {
    this.#certificates.set(listener, validUntilMs);
  }

  /** Includes the differences from the cluster's CA and keys in the report. */
  watchIdentity(problems: () => readonly IdentityProblem[]): void {
    this.#identityProblems = problems;
  }

  /** Includes the continuous backup in the report. */
  watchBackup(describe: () => BackupFacts | undefined): void {
    this.#backup = describe;
  }

  /** Includes the HTTP listener and the schema registry in the report. */
  watchServices(describe: () => ServiceFacts): void {
    this.#services = describe;
  }

  /**
   * Returns the current problems. Never rejects.
   *
   * @param maxWaitMs how long to wait for the probes of services, brokers and the disk. A probe that takes
   *   longer keeps its previous result. Default: 250.
   */
  async report(maxWaitMs = DEFAULT_MAX_WAIT_MS): Promise<HealthReport> {
    const { clock, logs, metadata, holdsLease } = this.#sources;
    const [postgresError, objectStorageError, peers, disk, sinks] = await Promise.all([
      this.#postgres.get(maxWaitMs),
      this.#objectStorage.get(maxWaitMs),
      this.#peers.get(maxWaitMs),
      this.#disk.get(maxWaitMs),
      this.#sources.partitions.holds?.describe(maxWaitMs),
    ]);
    const lease = holdsLease() ? 'held' : 'expired';
    return assessHealth({
      nowMs: clock.now(),
      ...this.#sources.describeCluster?.(),
      postgresError,
      oldestSnapshot: this.#sources.oldestSnapshot?.(),
      postgresLoad: logs.postgresLoad,
      objectStorageError,
      gcBacklogMs: this.#sources.logs.gcBacklogMs,
      mergeBacklogRatio: this.#sources.logs.mergeBacklogRatio,
      erasureOverdueMs: this.#sources.logs.erasureOverdueMs,
      lease: this.#isRemoved() ? 'removed' : lease,
      // A broker that crashes is unreachable until it is evicted, and it may have restarted since.
      unreachableBrokers: peers?.brokers === metadata.image.brokers ? peers.unreachable : [],
      disk,
      isDiskFull: logs.isDiskFull === true,
      offlinePartitions: this.#findOfflinePartitions(),
      certificates: this.#expiries,
      identity: this.#identityProblems(),
      backup: this.#backup(),
      hasDroppedBackup: this.#sources.owner.hasDroppedBackup,
      drill: this.#sources.owner.drill,
      sinks,
      isFenced: isFrozen(metadata.image),
      registryError: this.#services().registryError,
      connectError: this.#services().connectError,
      failedConnectors: this.#services().failedConnectors,
      stalledConnectors: this.#services().stalledConnectors,
    });
  }

  /** Returns the current problems, after waiting for all probes. Never rejects. */
  completeReport(): Promise<HealthReport> {
    return this.report(COMPLETE_REPORT_WAIT_MS);
  }

  /** Exports the report as metrics. */
  async collect(out: Pick<BrokerCollection, 'set'>): Promise<void> {
    const { problems } = await this.report();
    for (const check of HEALTH_CHECKS)
      out.set('moldau_health_problem', Number(problems.some(({ id }) => id === check)), check);
    for (const { listener, validUntilMs } of this.#expiries)
      out.set('moldau_tls_certificate_expiry_timestamp_seconds', validUntilMs / 1000, listener);
  }

  /** Lists the cluster's leaderless partitions, and the corrupt or unopened partitions of this process. */
  #findOfflinePartitions(): string[] {
    const { clock, metadata, partitions } = this.#sources;
    const nowMs = clock.monotonic();
    const previous = this.#unopenedSince;
    this.#unopenedSince = new Map(partitions.unopened().map((name) => [name, previous.get(name) ?? nowMs]));
    const offline: string[] = [];
    for (const [name, sinceMs] of this.#unopenedSince)
      if (nowMs - sinceMs >= OPEN_GRACE_MS) offline.push(name);
    for (const [name, topic] of metadata.image.topics) {
      topic.partitions.forEach(({ leader }, index) => {
        if (leader < 0 || partitions.offlineError(topic.id, index) !== undefined)
          offline.push(`${name}-${index}`);
      });
    }
    return offline;
  }
}

function createServiceProbe(
  clock: Clock,
  logs: HealthSources['logs'],
  service: StorageService,
): CachedProbe<string | undefined> {
  return new CachedProbe(clock, SERVICE_PROBE_MAX_AGE_MS, async () => logs.probeService?.(service));
}
