// The composition root. Starts the components of a broker process in dependency order, and stops them in
// reverse order so that no acknowledged data is lost.
//
//   storage -> bind ports -> register brokers -> open partitions -> coordinators -> serve -> become leader
//
// Invariants:
// - No request is served before recovery is complete.
// - A failed startup releases everything that it had acquired.
import { MetricRegistry } from '@moldau/metrics';
import { CooperativeScheduler } from '@moldau/primitives';
import type { JoinedSource, MirrorTarget } from '@moldau/protocol/mirror';
import type { SchemaValidator } from '@moldau/protocol/records/schema-validator';
import type { Address, Clock, Disk, Network, Random } from '@moldau/runtime';
import { availableCores } from '@moldau/runtime/node/files';
import type { ProcessContext } from '../api/context.ts';
import type { Backup, BackupSources } from '../backup/backup.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import type { ListenerConfig } from '../config/listeners.ts';
import { ClientMetricsSubscriptions, defaultPushIntervalMs } from '../config/client-metrics-config.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { ReplicaHealer } from '../metadata/controller/replica-healer.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { logLeaderChanges } from '../metadata/metadata-store.ts';
import { ActivityMonitor } from '../monitoring/activity-monitor.ts';
import type { ConsumerLagTracker } from '../monitoring/consumer-lag.ts';
import { StateMetrics } from '../monitoring/state-metrics.ts';
import type { NetworkContext } from '../network/client-session.ts';
import { ConnectionMemoryPools } from '../network/connection-memory-pools.ts';
import type { RequestInterceptor } from '../network/dispatcher.ts';
import type { ClientMetrics } from '../instrumentation/client-metrics/client-metrics.ts';
import { ClientTelemetry } from '../instrumentation/client-metrics/client-telemetry.ts';
import { describeUnreachable } from '../instrumentation/health/health-report.ts';
import type { Logger } from '../instrumentation/logger.ts';
import { BROKER_METRICS, type BrokerMetrics } from '../instrumentation/metrics/catalog.ts';
import { collectClientSeries } from '../instrumentation/metrics/client-series.ts';
import { RequestMetrics } from '../instrumentation/metrics/request-metrics.ts';
import { ProducerRates } from '../instrumentation/producer-rates.ts';
import { Owner } from '../owner/owner.ts';
import { BatchPreparer, type BatchWorkers, startBatchWorker } from '../partition/batch-preparer.ts';
import { PartitionManager } from '../partition/partition-manager.ts';
import { partitionPreparers } from '../partition/partition-preparers.ts';
import { ProducerMemory } from '../partition/producer-state-manager.ts';
import { SchemaValidation } from '../partition/schema-validation.ts';
import { InProcessConnections } from '../peers/peers.ts';
import { Decompressor } from '../resources/decompressor.ts';
import {
  createMemoryBudget,
  jobIdsLimit,
  type MemoryBudget,
  memoryMaxBytes,
  perBrokerBudget,
} from '../resources/memory-budget.ts';
import { maxWorkerThreads, WorkerPool } from '../resources/worker-pool.ts';
import { QUOTA_TYPE_COUNT } from '../security/quotas/client-quotas.ts';
import { Fence } from '../security/fence.ts';
import { RememberedSecurity } from './remembered-security.ts';
import { JobStores } from '../share/jobs/job-stores.ts';
import { MutationQuotas } from '../security/quotas/mutation-quotas.ts';
import { BufferPool } from '../storage/buffer-pool.ts';
import {
  buildBrokerRegistrations,
  listBindAddresses,
  toBrokerImage,
  toLocalAddress,
} from './broker-addresses.ts';
import { Broker } from './broker.ts';
import { CleanupStack } from './cleanup-stack.ts';
import { chooseConsoleListener } from '../config/console-listener.ts';
import { CoordinatorPlacement } from './coordinator-placement.ts';
import { allocateFileDescriptors } from './file-descriptor-budget.ts';
import { warnIfOverridden } from './first-user.ts';
import type { openListenersTls } from './listener-tls.ts';
import { localStorageEngine } from './local-storage.ts';
import { collectMemoryMetrics, type MemoryUsers } from './memory-metrics.ts';
import { type LoadedMirrors, MirrorHost } from './mirrors/mirror-host.ts';
import { collectPartitionMetrics } from './partition-metrics.ts';
import { ProcessHealth } from './process-health.ts';
import { type HostedScheduler, SchedulerHost } from './scheduler-host.ts';
import { StepDown } from './step-down.ts';
import type { OpenStorage, Storage } from './storage.ts';
import { watchDynamicConfigs } from './watch-dynamic-configs.ts';
import { BackupLoader } from '../undelete/backup-loader.ts';
import { DeletedTopicPurger } from '../undelete/deleted-topic-purger.ts';
import { Undeleter } from '../undelete/undeleter.ts';

/** The maximum total size of the unused buffers that the Produce buffer pool retains. */
const MAX_IDLE_BUFFER_BYTES = 16 * 1024 * 1024;

export interface StartOptions {
  readonly runtime: {
    readonly clock: Clock;
    readonly random: Random;
    readonly disk: Disk;
    readonly network: Network;
    /** Fetches the text at a URL or file path. Used to load the JSON Web Key Set (JWKS) for OAUTHBEARER. */
    readonly readUrl?: (url: string) => Promise<string>;
    /** Set to false to run all compression and hashing on the event loop, as simulations require. */
    readonly threads?: false;
    /** The clock that stops idle worker threads. Set it if `clock` can be killed. Default: `clock`. */
    readonly threadClock?: Clock;
    /** The process's limit on open files and sockets. Undefined means no limit. */
    readonly openFiles?: number | undefined;
  };
  /** The data directory, which is created if it is missing. It holds all data unless `storage` is set. */
  readonly dir: string;
  /** The security directory, if the process runs with `--secure`. */
  readonly securityDirectory?: string | undefined;
  /** If true, the process may lack protections that the data has had, and the data then forgets them. */
  readonly resetSecurity?: boolean | undefined;
  /** The storage engine. Default: the local engine. */
  readonly storage?: OpenStorage | undefined;
  /**
   * The address of the first broker's first listener. Further brokers use higher ports (see
   * broker-addresses.ts), or any free ports if the port is 0.
   */
  readonly listen: Address;
  readonly brokers: number;
  /** The number of brokers in other processes whose ports precede those of this process. Default: 0. */
  readonly precedingBrokers?: number;
  /**
   * The durability mode of the local engine. With `fsync`, records are synced before they are acknowledged.
   * With `os`, they are only written to the page cache.
   */
  readonly durability: 'fsync' | 'os';
  readonly config: BrokerConfig;
  readonly logger: Logger;
  /** Called on a fatal storage error. The process must exit. Storage is recovered at the next startup. */
  readonly onFatal: (reason: Error) => void;
  /** For tests: checks at each fetch that the partitions which it omits as idle have not changed. */
  readonly verifiesFetches?: boolean;
  /** The program's version, which the console shows. */
  readonly version?: string;
  /** The secret from which a single node derives the credentials of its Connect worker. */
  readonly processSecret?: string | undefined;
  /** If set, strangers can reach the broker. A change that would give them rights later gets this message. */
  readonly exposureLockReason?: string | undefined;
  /** The users that the caller will create with `ensureUser`. Until then, a failed login is retriable. */
  readonly startupUsers?: readonly string[] | undefined;
  /**
   * Called for the first batch that needs schema validation. `stop` closes the validator. Without this
   * function, such batches are handled as if the schema registry were unavailable.
   */
  readonly loadSchemaValidator?: ((workerThreads: number) => Promise<SchemaValidator>) | undefined;
  /**
   * Called when the process first leads a schedule topic. `stop` closes the scheduler. Without this function,
   * schedules are stored but not delivered.
   */
  readonly loadScheduler?: ((running: RunningBrokers) => Promise<HostedScheduler>) | undefined;
  /** Called when the cluster first needs a mirror. Without this function, mirrored topics are not updated. */
  readonly loadMirrors?:
    | ((running: RunningBrokers, target: MirrorTarget) => Promise<LoadedMirrors>)
    | undefined;
  /** Makes a new node the target of a move. With `stored`, the data directory has the node's role. */
  readonly moveFrom?: JoinedSource | 'stored' | undefined;
  /** Creates the continuous backup, which needs the local engine. `stop` closes it. */
  readonly createBackup?: ((sources: BackupSources) => Backup) | undefined;
  /** A test hook that sees every request before the request's handler does. */
  readonly interceptor?: RequestInterceptor;
}

export interface RunningBrokers {
  /** The address of each broker's first listener, in broker ID order. */
  readonly addresses: readonly Address[];
  readonly brokers: readonly Broker[];
  /**
   * The console's listener, and each broker's local address for it. Undefined if the console can use none.
   */
  readonly consoleListener:
    | { readonly config: ListenerConfig; readonly addresses: readonly Address[] }
    | undefined;
  /** How this process connects to brokers with the brokers' identity (see internal-client.ts). */
  readonly peerNetwork: Pick<
    NetworkContext,
    'peerDialer' | 'inProcessConnections' | 'localAddresses' | 'tls'
  >;
  /** The metrics that clients have pushed (KIP-714). */
  readonly clientMetrics: ClientMetrics;
  /** The metrics of the process. */
  readonly metrics: BrokerMetrics;
  /** Lists the groups that this process coordinates, with their lag. */
  readonly consumerLag: ConsumerLagTracker;
  /** The readiness and the health report of the process. */
  readonly health: ProcessHealth;
  /** Makes the CA and the token key of this process the cluster's, if the cluster has none yet. */
  recordIdentity(): Promise<void>;
  /** Starts recording the history for the console's charts, which otherwise starts at its first request. */
  recordHistory(): void;
  /**
   * Shuts down gracefully: stops serving, makes appended records durable, closes files and unlocks the data
   * directory.
   */
  stop(): Promise<void>;
}

/**
 * Starts the brokers of a process. Resolves when all of them are serving. If startup fails, nothing is left
 * running.
 *
 * @throws DataDirectoryError, MetadataError, LogError, DiskError, or an error from binding a port
 */
export async function startBrokers(options: StartOptions): Promise<RunningBrokers> {
  const { config, logger } = options;
  const cleanup = new CleanupStack(logger);
  const fileBudget = allocateFileDescriptors(options.runtime.openFiles, options.brokers);
  const metrics = new MetricRegistry(BROKER_METRICS, {
    clock: options.runtime.clock,
    maxSeries: () => config.metricsMaxSeries,
    maxPartitionSeries: () => config.metricsMaxPartitionSeries,
    logger,
  });
  return cleanup.cleanUpOnError(async () => {
    const open = options.storage ?? localStorageEngine(options.durability);
    const storage = await open({
      ...options.runtime,
      ...options,
      metrics,
      maxOpenFiles: fileBudget.segments,
    });
    cleanup.push(() => storage.close());
    const { clock, metadata } = storage;
    cleanup.push(watchDynamicConfigs(storage, config, logger));
    const memoryBudget = createMemoryBudget(config);
    const workers = createBatchWorkers(options, clock);
    cleanup.push(async () => workers?.close());
    const { shared, schemaValidation } = createProcessContext(
      options,
      storage,
      memoryBudget,
      metrics,
      workers,
    );
    const { partitions } = shared;
    const openFence = options.moveFrom !== undefined ? shared.fence.close() : undefined;
    cleanup.push(async () => partitions.close());
    cleanup.push(() => shared.owner.close());
    // The backup starts last, but stops after the listeners, so that its last point has all records.
    const backup = options.createBackup?.({ ...shared, disk: options.runtime.disk, dir: options.dir });
    cleanup.push(async () => backup?.close());
    storage.reportUnopened?.(() => partitions.unopened());
    const dynamicConfig = new DynamicBrokerConfig(
      config,
      () => metadata.image,
      storage.brokerIds[0] as number,
    );
    const plainUsers = dynamicConfig.current.listeners.flatMap(({ sasl }) => [
      ...(sasl?.plainUsers?.keys() ?? []),
    ]);
    warnIfOverridden(plainUsers, metadata.image, logger);
    const tls = config.listeners.some((listener) => listener.tls !== undefined)
      ? await openTls(config, () => dynamicConfig.current, { ...options.runtime, clock, logger })
      : undefined;
    cleanup.push(async () => tls?.close());
    const peerCertificates = () => tls?.certificates.get(config.peerListener.name)?.current;
    const identity = await storage.checkIdentity?.({
      securityDirectory: options.securityDirectory,
      config: () => dynamicConfig.current,
      certificates: peerCertificates,
    });
    cleanup.push(async () => identity?.close());
    const { readOnly } = storage.logs;
    const security = await RememberedSecurity.check({ ...options.runtime, ...options, metadata, readOnly });
    const network = createNetworkContext(
      options,
      storage,
      memoryBudget,
      fileBudget.connections,
      tls?.byListener,
    );
    const brokerBudget = perBrokerBudget(memoryBudget, options.brokers);
    const brokers = storage.brokerIds.map((id) => new Broker(id, brokerBudget, shared, network));
    registerMetricCallbacks({
      budget: memoryBudget,
      shared,
      brokers: brokers.map(({ context }) => context),
      pools: network.memoryPools,
    });
    const listeners = await listen(brokers, options, cleanup);
    const addresses = listeners.map(([first]) => first as Address);
    const peerListenerIndex = config.listeners.indexOf(config.peerListener);
    for (const [i, broker] of brokers.entries()) {
      network.localAddresses.set(broker.id, toLocalAddress(listeners[i]![peerListenerIndex] as Address));
      shared.boundBrokers.set(broker.id, toBrokerImage(config, broker.id, listeners[i]!));
    }
    const stopLeaderLog = logLeaderChanges(metadata, storage.brokerIds, logger);
    cleanup.push(async () => stopLeaderLog());
    // The processes of a read-only cluster must not call the original's brokers either.
    await storage.join(
      storage.logs.readOnly === true
        ? [...shared.boundBrokers.values()]
        : buildBrokerRegistrations(config, brokers, listeners, options.precedingBrokers),
    );
    await security.record();
    await partitions.start();
    if (storage.shared === undefined) await shared.owner.start(backup);
    const placement = new CoordinatorPlacement(brokers, metadata, partitions, clock, logger);
    cleanup.push(async () => placement.close());
    for (const broker of brokers) broker.open();
    const contexts = brokers.map(({ context }) => context);
    for (const service of [new Undeleter(contexts), new DeletedTopicPurger(shared)])
      cleanup.push(async () => service.close());
    const stateMetrics = new StateMetrics(contexts, brokers[0]!.monitoringPeers);
    const unregisterStateMetrics = metrics.register((out) => stateMetrics.collect(out));
    cleanup.push(async () => {
      unregisterStateMetrics();
      stateMetrics.close();
    });
    const stepDown = new StepDown(brokers, storage.membership, clock, logger);
    cleanup.push(async () => stepDown.close());
    storage.onClusterUnreachable((unreachable) => stepDown.setUnreachable(unreachable));
    const probePeers = () => brokers[0]!.findUnreachableBrokers();
    storage.reportUnreachable?.(async () => (await probePeers()).map(describeUnreachable));
    const health = new ProcessHealth(
      {
        ...shared,
        probePeers,
        oldestSnapshot: storage.oldestSnapshot,
        describeCluster: storage.describeCluster,
      },
      () => stepDown.isSuspended,
    );
    if (identity !== undefined) health.watchIdentity(() => identity.problems);
    tls?.certificates.forEach((loaded, name) => health.watchCertificate(name, () => loaded.validUntilMs));
    metrics.register((out) => health.collect(out));
    const activity = new ActivityMonitor({
      brokers,
      state: stateMetrics,
      health: (waitForProbes) => (waitForProbes ? health.completeReport() : health.report()),
      version: options.version ?? '',
    });
    shared.activity.source = activity;
    cleanup.push(async () => activity.close());
    // The validator is a client of the brokers, so it closes while they still serve.
    cleanup.push(() => schemaValidation.close());
    // At shutdown, leave the cluster first, so that clients are redirected to the new leaders.
    cleanup.push(() => storage.leave().then(() => partitions.whenIdle()));
    await storage.ready(() => partitions.whenIdle());
    const healer = new ReplicaHealer({
      metadata,
      clock,
      logger,
      delayMs: config.replicaReplaceDelayMs,
    });
    cleanup.push(async () => healer.close());
    await partitions.whenIdle();
    const running: RunningBrokers = {
      addresses,
      brokers,
      consoleListener: findConsoleListener(config, listeners),
      peerNetwork: network,
      clientMetrics: shared.telemetry.metrics,
      metrics,
      consumerLag: stateMetrics.lag,
      health,
      recordIdentity: async () => identity?.record(),
      recordHistory: () => activity.start(),
      stop: () => cleanup.run(),
    };
    const { loadScheduler, loadMirrors } = options;
    if (loadMirrors !== undefined && storage.logs.readOnly !== true) {
      const host = new MirrorHost({
        context: shared,
        brokerIds: storage.brokerIds,
        bufferPool: network.bufferPool,
        disk: options.runtime.disk,
        securityDirectory: options.securityDirectory,
        dir: options.dir,
        certificates: peerCertificates,
        load: (target) => loadMirrors(running, target),
      });
      shared.mirrors.host = host;
      cleanup.push(() => host.close());
      if (options.moveFrom !== undefined) await host.join(options.moveFrom);
    }
    openFence?.();
    if (loadScheduler !== undefined && shared.deliversSchedules) {
      const host = new SchedulerHost(shared, storage.brokerIds, () => loadScheduler(running));
      cleanup.push(() => host.close());
    }
    if (backup !== undefined) {
      backup.start();
      shared.mirrors.backup = backup;
      health.watchBackup(() => (shared.owner.isPassive ? undefined : backup.status));
      const loader = new BackupLoader(backup, contexts);
      shared.purgedTopics.load = (name) => loader.load(name);
      metrics.register((out) => backup.collectMetrics(out));
    }
    return running;
  });
}

function findConsoleListener(
  brokerConfig: BrokerConfig,
  bound: readonly (readonly Address[])[],
): RunningBrokers['consoleListener'] {
  const config = chooseConsoleListener(brokerConfig);
  if (config === undefined) return undefined;
  const index = brokerConfig.listeners.indexOf(config);
  return { config, addresses: bound.map((addresses) => toLocalAddress(addresses[index] as Address)) };
}

/**
 * Loads the listeners' certificates. The TLS module is imported lazily, so that it is loaded only if a
 * listener needs it.
 */
async function openTls(...options: Parameters<typeof openListenersTls>): ReturnType<typeof openListenersTls> {
  const tls = await import('./listener-tls.ts');
  return await tls.openListenersTls(...options);
}

const countWorkerThreads = (config: BrokerConfig): number =>
  maxWorkerThreads(config.workerThreads, availableCores(), memoryMaxBytes(config));

/** Returns undefined if the process uses no worker threads. */
function createBatchWorkers(
  { runtime, config, logger }: StartOptions,
  clock: Clock,
): BatchWorkers | undefined {
  if (runtime.threads === false) return undefined;
  const maxThreads = countWorkerThreads(config);
  if (maxThreads === 0) return undefined;
  return new WorkerPool({
    maxThreads,
    clock: runtime.threadClock ?? clock,
    logger,
    startThread: startBatchWorker,
  });
}

function createProcessContext(
  {
    runtime,
    config,
    logger,
    loadSchemaValidator,
    loadScheduler,
    processSecret,
    exposureLockReason,
    startupUsers,
    dir,
    moveFrom,
    verifiesFetches = false,
  }: StartOptions,
  storage: Storage,
  memoryBudget: MemoryBudget,
  metrics: BrokerMetrics,
  workers: BatchWorkers | undefined,
): { shared: ProcessContext; schemaValidation: SchemaValidation } {
  const { clock, metadata, logs } = storage;
  const image = (): MetadataImage => metadata.image;
  const scheduler = new CooperativeScheduler(clock);
  const maxEventLoopBytes = runtime.threads === false ? Infinity : undefined;
  const decompression = new Decompressor(maxEventLoopBytes);
  const subscriptions = new ClientMetricsSubscriptions(image);
  const preparer = new BatchPreparer(scheduler, maxEventLoopBytes, decompression, workers);
  const schemaValidation = new SchemaValidation({
    preparer,
    loadValidator:
      config.schemaRegistry.enabled && loadSchemaValidator !== undefined
        ? () => loadSchemaValidator(countWorkerThreads(config))
        : undefined,
    clock,
    logger,
  });
  const fence = new Fence(image, clock, runtime.random);
  const shared: ProcessContext = {
    ...storage,
    random: runtime.random,
    processSecret,
    exposureLockReason,
    startupUsers,
    logger,
    metrics,
    requestMetrics: new RequestMetrics(),
    activity: { producers: new ProducerRates() },
    deliversSchedules: loadScheduler !== undefined && config.schedulerEnabled && logs.readOnly !== true,
    verifiesFetches,
    purgedTopics: {},
    boundBrokers: new Map(),
    mirrors: {},
    staticConfig: config,
    scheduler,
    decompression,
    fence,
    owner: new Owner({
      ...runtime,
      metadata,
      fence,
      clock,
      logger,
      dir,
      lastRunMs: storage.lastRunMs,
      isJoining: typeof moveFrom === 'object',
    }),
    jobs: new JobStores(clock, jobIdsLimit()),
    partitions: new PartitionManager({
      metadata,
      logs,
      shared: storage.shared && { logs: storage.shared, brokerIds: new Set(storage.brokerIds) },
      config,
      clock,
      createPreparer: partitionPreparers({ image, config, preparer, schemaValidation }),
      producerMemory: new ProducerMemory(clock, memoryBudget.producers),
      logger,
    }),
    mutationQuotas: new MutationQuotas(
      image,
      { count: config.controllerQuotaWindowNum, sizeMs: config.controllerQuotaWindowSizeSeconds * 1000 },
      clock,
      memoryBudget.rates / QUOTA_TYPE_COUNT,
    ),
    telemetry: new ClientTelemetry({
      clock,
      logger,
      subscriptions: () => subscriptions.current,
      defaultIntervalMs: defaultPushIntervalMs(),
      decompression,
      maxBytes: memoryBudget.metrics,
    }),
  };
  return { shared, schemaValidation };
}

function registerMetricCallbacks(users: MemoryUsers): void {
  const { shared, brokers } = users;
  const { metrics, requestMetrics, telemetry, clock } = shared;
  const brokerIds = brokers.map(({ brokerId }) => brokerId);
  metrics.register((out) => collectPartitionMetrics(out, shared, brokerIds));
  metrics.register((out) => requestMetrics.collect(out));
  metrics.register((out) => collectMemoryMetrics(out, users));
  metrics.register((out) => collectClientSeries(out, telemetry.metrics, clock.now()));
  metrics.register((out) => {
    for (const { audit } of brokers)
      for (const [type, count] of audit.denials) out.add('moldau_authorization_denials_total', count, type);
  });
}

function createNetworkContext(
  { runtime: { network, readUrl = rejectUrlRead, threads }, config, interceptor }: StartOptions,
  { clock, maxIdleBufferBytes = MAX_IDLE_BUFFER_BYTES }: Storage,
  memoryBudget: MemoryBudget,
  maxSocketsPerBroker: number,
  tls: NetworkContext['tls'] = new Map(),
): NetworkContext {
  const peerTls = tls.get(config.peerListener.name)?.listener;
  return {
    network,
    peerDialer: peerTls === undefined ? network : (network.tlsDialer?.(peerTls.context) ?? network),
    inProcessConnections: new InProcessConnections(),
    localAddresses: new Map(),
    memoryPools: new ConnectionMemoryPools(clock, memoryBudget),
    bufferPool: new BufferPool(maxIdleBufferBytes),
    maxSocketsPerBroker,
    tls,
    readUrl,
    useThreads: threads !== false,
    interceptor,
  };
}

const rejectUrlRead = (url: string): Promise<never> =>
  Promise.reject(new Error(`cannot fetch ${url}: the runtime has no readUrl function`));

/** Binds all listeners. Returns each broker's bound addresses, in the order of `config.listeners`. */
async function listen(
  brokers: readonly Broker[],
  { listen: first, config, precedingBrokers = 0 }: StartOptions,
  cleanup: CleanupStack,
): Promise<Address[][]> {
  const listening: Address[][] = [];
  for (const [i, broker] of brokers.entries()) {
    cleanup.push(() => broker.close());
    listening.push(await broker.listen(listBindAddresses(config, first, precedingBrokers + i)));
  }
  return listening;
}
