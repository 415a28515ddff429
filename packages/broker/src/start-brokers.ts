// The composition root: everything a process of Moldau consists of, put together in the order in which it may start, and taken apart in
// the order in which nothing acknowledged is lost.
//
//   storage (metadata, logs) -> ports -> brokers join -> partitions -> coordinators -> open -> brokers get their share
//
// Must stay true: no request is served before all of it has recovered; a failure on the way gives back what was taken.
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

/** Memory kept for the frames to come, in bytes. */
const IDLE_FRAME_BYTES = 16 * 1024 * 1024;

export interface StartOptions {
  readonly runtime: {
    readonly clock: Clock;
    readonly random: Random;
    readonly disk: Disk;
    readonly network: Network;
    /** Reads a small text of the web, or a file: the keys that sign tokens. */
    readonly readUrl?: (url: string) => Promise<string>;
    /** False where there are no other threads, as in a simulated world: all compression is done on the event loop then. */
    readonly threads?: false;
    /** Files and sockets that the process may have open; undefined: any number. */
    readonly openFiles?: number | undefined;
  };
  /** The process's own folder; made if missing. All data lies there unless `storage` says otherwise. */
  readonly folder: string;
  /** Another engine than the data folder's. */
  readonly storage?: OpenStorage | undefined;
  /** Where the first listener of the first broker is; the others take the next ports (with port 0, any free ones). */
  readonly listen: Address;
  readonly brokers: number;
  /** Of the data folder's engine. `fsync`: acknowledged means durable. `os`: acknowledged means handed to the operating system. */
  readonly durability: 'fsync' | 'os';
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  /** The storage has failed for good: the process must end and recover at its next start. */
  readonly onFatal: (reason: Error) => void;
  /** For tests: sees every request before its handler does. */
  readonly interceptor?: RequestInterceptor;
}

export interface RunningBrokers {
  /** Where the first listener of each broker is, in order of its id. */
  readonly addresses: readonly Address[];
  readonly brokers: readonly Broker[];
  /** What clients have pushed of their metrics (KIP-714). */
  readonly clientMetrics: ClientMetrics;
  /** Stops in order: no new requests, what was appended is committed, files are closed, the folder is given up. */
  stop(): Promise<void>;
}

/**
 * Starts `brokers` brokers over one data folder. Resolves when all of them answer.
 * @throws DataFolderError, MetadataError, LogError, DiskError, or the reason why a port cannot be had; nothing runs then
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
    // First of all: whoever asks from then on is told who leads instead.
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

/** Loaded only where a listener speaks TLS. */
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
  Promise.reject(new Error(`${url} cannot be read in this world`));

/** Of each broker, its listeners in the order of the settings. */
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
