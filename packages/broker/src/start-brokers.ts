// The composition root. Starts the components of a broker process in dependency order, and stops them in
// reverse order so that no acknowledged data is lost.
//
//   storage -> bind ports -> register brokers -> open partitions -> coordinators -> serve -> take over
//   leadership
//
// Invariants:
// - No request is served before recovery is complete.
// - A failed startup releases everything that it had acquired.
import type { Address, Clock, Disk, Network, Random } from '@moldau/runtime';
import { addressOfPeer, boundTo, fromInside, ofBroker, registeredBrokers } from './broker-addresses.ts';
import { Broker } from './broker.ts';
import { CoordinatorPlacement } from './coordinator-placement.ts';
import { logLeaderChanges } from './metadata/leader-change-log.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import { ReplicaHealer } from './metadata/replica-healer.ts';
import { watchDynamicConfigs } from './dynamic-config-check.ts';
import { embeddedStorage } from './embedded-storage.ts';
import type { openListenersTls } from './listener-tls.ts';
import type { OpenStorage, Storage } from './storage.ts';
import { StepDown } from './step-down.ts';
import { Undo } from './undo.ts';
import { openFileShares } from './open-file-shares.ts';
import { BatchPreparer } from './partition/batch-preparer.ts';
import { Partitions } from './partition/partitions.ts';
import { ProducerMemory } from './partition/producer-memory.ts';
import { OwnConnections } from './peers/own-connections.ts';
import { QUOTA_KINDS } from './security/quotas/client-quotas.ts';
import { MutationQuotas } from './security/quotas/mutation-quotas.ts';
import { ConnectionAccounts } from './server/connection-accounts.ts';
import type { DoorTls } from './server/door.ts';
import type { RequestInterceptor } from './server/request-interceptor.ts';
import { Decompression } from './fairness/decompression.ts';
import { memoryPlan, shareOfBroker } from './fairness/memory-plan.ts';
import { Turns } from './fairness/turns.ts';
import { ReusedMemory } from './log/reused-memory.ts';
import { ClientMetricsSubscriptions, defaultPushIntervalMs } from './settings/client-metrics-config.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import { EffectiveSettings } from './settings/effective-settings.ts';
import type { ClientMetrics } from './telemetry/client-metrics/client-metrics.ts';
import { ClientTelemetry } from './telemetry/client-metrics/client-telemetry.ts';
import type { Logger } from './telemetry/logger.ts';

/** The idle memory that the Produce buffer pool keeps. */
const IDLE_FRAME_BYTES = 16 * 1024 * 1024;

export interface StartOptions {
  readonly runtime: {
    readonly clock: Clock;
    readonly random: Random;
    readonly disk: Disk;
    readonly network: Network;
    /** Fetches the text at a URL or file path. Used for the JWKS. */
    readonly readUrl?: (url: string) => Promise<string>;
    /** Set to false to run all compression and hashing on the event loop, as simulations require. */
    readonly threads?: false;
    /** The process's limit on open files and sockets. Undefined means no limit. */
    readonly openFiles?: number | undefined;
  };
  /** The data directory, which is created if it is missing. It holds all data unless `storage` is set. */
  readonly folder: string;
  /** The storage engine. Default: the local engine. */
  readonly storage?: OpenStorage | undefined;
  /**
   * The address of the first broker's first listener. Further brokers use the following ports, or any free
   * ports if the port is 0.
   */
  readonly listen: Address;
  readonly brokers: number;
  /**
   * For the local engine. With `fsync`, records are synced before they are acknowledged. With `os`, they are
   * only written to the page cache.
   */
  readonly durability: 'fsync' | 'os';
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  /** Called on a fatal storage error. The process must exit, and recovers at its next startup. */
  readonly onFatal: (reason: Error) => void;
  /** For tests. Sees every request before its handler does. */
  readonly interceptor?: RequestInterceptor;
}

export interface RunningBrokers {
  /** The address of each broker's first listener, in broker ID order. */
  readonly addresses: readonly Address[];
  readonly brokers: readonly Broker[];
  /** The metrics that clients have pushed (KIP-714). */
  readonly clientMetrics: ClientMetrics;
  /**
   * Shuts down gracefully: stops serving, commits appended records, closes files and unlocks the data
   * directory.
   */
  stop(): Promise<void>;
}

/**
 * Starts the brokers of a process. Resolves when all of them are serving.
 *
 * @throws DataDirectoryError, MetadataError, LogError, DiskError, or an error from binding a port. Nothing is
 *   left running.
 */
export async function startBrokers(given: StartOptions): Promise<RunningBrokers> {
  const { settings, logger } = given;
  const undo = new Undo(logger);
  const shares = openFileShares(given.runtime.openFiles, given.brokers);
  return undo.ifFails(async () => {
    const open = given.storage ?? embeddedStorage(given.durability);
    const storage = await open({ ...given.runtime, ...given, maxOpenFiles: shares.segments });
    undo.push(() => storage.close());
    const { metadata, logs } = storage;
    const runtime = { ...given.runtime, clock: storage.clock };
    const options = { ...given, runtime };
    undo.push(watchDynamicConfigs(storage, settings, logger));
    const turns = new Turns(runtime.clock);
    const atOnceBytes = runtime.threads === false ? Infinity : undefined;
    const decompression = new Decompression(atOnceBytes);
    const partitions = new Partitions({
      metadata,
      logs,
      shared: storage.shared && { logs: storage.shared, brokerIds: new Set(storage.brokerIds) },
      settings,
      clock: runtime.clock,
      preparer: new BatchPreparer(turns, atOnceBytes, decompression),
      producerMemory: new ProducerMemory(runtime.clock, memoryPlan(settings).producers),
      logger,
    });
    undo.push(async () => partitions.close());
    storage.showUnopened?.(() => partitions.unopened());
    const effective = new EffectiveSettings(settings, () => metadata.image, storage.brokerIds[0] as number);
    const tls = settings.listeners.some((listener) => listener.tls !== undefined)
      ? await openTls(settings, () => effective.current, { ...runtime, logger })
      : undefined;
    undo.push(async () => tls?.close());
    const telemetry = clientTelemetry(options, metadata, decompression);
    const reached = new Map<number, Address>();
    const brokers = createBrokers(
      options,
      shares.connections,
      storage,
      partitions,
      turns,
      decompression,
      telemetry,
      reached,
      tls?.doors ?? new Map<string, DoorTls>(),
    );
    const listeners = await listen(brokers, options, undo);
    const addresses = listeners.map(([first]) => first as Address);
    const inside = settings.listeners.indexOf(settings.peerListener);
    for (const [i, broker] of brokers.entries())
      reached.set(broker.id, fromInside(listeners[i]![inside] as Address));
    const stopLeaderLog = logLeaderChanges(metadata, storage.brokerIds, logger);
    undo.push(async () => stopLeaderLog());
    await storage.join(registeredBrokers(settings, brokers, listeners));
    await partitions.start();
    const placement = new CoordinatorPlacement(brokers, metadata, partitions, runtime.clock, logger);
    undo.push(async () => placement.close());
    for (const broker of brokers) broker.open();
    const stepDown = new StepDown(brokers, runtime.clock, logger);
    undo.push(async () => stepDown.close());
    storage.onSilence((silent) => stepDown.silence(silent));
    // This runs first at shutdown, so that clients are redirected to the new leaders.
    undo.push(() => storage.leave().then(() => partitions.settled()));
    await storage.ready();
    const healer = new ReplicaHealer({
      metadata,
      clock: runtime.clock,
      logger,
      delayMs: settings.replicaReplaceDelayMs,
    });
    undo.push(async () => healer.close());
    await partitions.settled();
    return { addresses, brokers, clientMetrics: telemetry.metrics, stop: () => undo.run() };
  });
}

/** The TLS code is loaded only if a listener needs it. */
async function openTls(...options: Parameters<typeof openListenersTls>): ReturnType<typeof openListenersTls> {
  const tls = await import('./listener-tls.ts');
  return await tls.openListenersTls(...options);
}

function createBrokers(
  options: StartOptions,
  maxSockets: number,
  { metadata, logs, brokerIds, place, members, holdsLease }: Storage,
  partitions: Partitions,
  turns: Turns,
  decompression: Decompression,
  telemetry: ClientTelemetry,
  reached: ReadonlyMap<number, Address>,
  tls: ReadonlyMap<string, DoorTls>,
): Broker[] {
  const { clock, random, network } = options.runtime;
  const { settings, logger } = options;
  const inside = tls.get(settings.peerListener.name)?.listener;
  const peerDialer = inside === undefined ? network : (network.secured?.(inside.context) ?? network);
  const plan = memoryPlan(settings);
  const accounts = new ConnectionAccounts(clock, plan);
  const memory = new ReusedMemory(IDLE_FRAME_BYTES);
  const mutationWindows = {
    number: settings.controllerQuotaWindowNum,
    sizeMs: settings.controllerQuotaWindowSizeSeconds * 1000,
  };
  const ownConnections = new OwnConnections();
  const mutationQuotas = new MutationQuotas(
    () => metadata.image,
    mutationWindows,
    clock,
    plan.rates / QUOTA_KINDS,
  );
  return brokerIds.map(
    (brokerId) =>
      new Broker({
        brokerId,
        clock,
        random,
        network,
        settings,
        metadata,
        partitions,
        logs,
        dataFolder: place,
        maxSockets,
        mutationQuotas,
        ownConnections,
        accounts,
        plan: shareOfBroker(plan, options.brokers),
        memory,
        turns,
        decompression,
        telemetry,
        peerDialer,
        readUrl: options.runtime.readUrl ?? noWeb,
        members,
        holdsLease,
        isOfThisProcess: (id) => reached.has(id),
        addressOf: (id) => reached.get(id) ?? addressOfPeer(metadata.image, id, settings),
        tls,
        threads: options.runtime.threads !== false,
        logger,
        interceptor: options.interceptor,
      }),
  );
}

function clientTelemetry(
  { runtime, settings, logger }: StartOptions,
  metadata: MetadataStore,
  decompression: Decompression,
): ClientTelemetry {
  const subscriptions = new ClientMetricsSubscriptions(() => metadata.image);
  return new ClientTelemetry({
    clock: runtime.clock,
    logger,
    subscriptions: () => subscriptions.current,
    defaultIntervalMs: defaultPushIntervalMs(),
    decompression,
    maxBytes: memoryPlan(settings).metrics,
  });
}

const noWeb = (url: string): Promise<never> =>
  Promise.reject(new Error(`cannot fetch ${url}: the runtime has no readUrl function`));

/** Binds all listeners. Returns each broker's addresses, in the order of `listeners`. */
async function listen(
  brokers: readonly Broker[],
  { listen: first, settings: { listeners } }: StartOptions,
  undo: Undo,
): Promise<Address[][]> {
  const places = listeners.map(({ address }, i) =>
    i === 0 || address === undefined ? first : boundTo(address),
  );
  const listening: Address[][] = [];
  for (const [i, broker] of brokers.entries()) {
    undo.push(() => broker.close());
    listening.push(await broker.listen(places.map((place) => ofBroker(place, i, listeners.length))));
  }
  return listening;
}
