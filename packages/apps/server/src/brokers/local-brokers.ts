// Runs brokers in this process. Both the server and its child processes use this module.
//
// Invariant: the cluster engine, and the code for HTTP authentication, schema validation, the scheduler,
// mirrors, the backup and the console, are loaded only if they are used.
import { ensureUser, type RunningBrokers, startBrokers } from '@moldau/broker';
import type { BrokerConfig } from '@moldau/broker/config';
import {
  canReadArchive,
  canUseConnectors,
  describeConnectAccess,
  describeConnectState,
} from '@moldau/broker/connect-access';
import type { ConsoleAccess } from '@moldau/broker/console-access';
import { NodeNetwork, NodeRandom } from '@moldau/runtime/node';
import { NodeDisk, openFileLimit, readUrl } from '@moldau/runtime/node/files';
import { describeVersion, VERSION } from '../version.ts';
import { createBrokerServices } from '../wiring/broker-services.ts';
import { openLocalRegistryAccess } from '../wiring/lazy-registry.ts';
import { openBackupLocation } from './backup-location.ts';
import type { AclSnapshot, BackupSpec, BrokerDeps, BrokerHost, BrokerSpec } from './broker-host.ts';
import { scheduleStartupGc, tuneGarbageCollection } from './garbage-collection.ts';
import { startProcessMetrics } from './process-metrics.ts';

export interface LocalBrokers extends BrokerHost {
  readonly running: RunningBrokers;
}

/** Loads the storage engine, and returns a function that starts the brokers. */
export async function prepareLocalBrokers(
  spec: BrokerSpec,
  { clock, logger, onFatal, tuneHeap }: BrokerDeps,
): Promise<(config: BrokerConfig) => Promise<LocalBrokers>> {
  const { cluster, backup, data, connectDirectory, ...options } = spec;
  const storage =
    cluster &&
    (await import('@moldau/broker/cluster-engine')).clusterStorageEngine({
      ...cluster,
      program: describeVersion(),
    });
  const createBackup = backup && (await prepareBackup(backup));
  return async (config) => {
    const engine = cluster === undefined ? 'local' : 'cluster';
    const clusterStorage = cluster?.bucket === undefined ? 'postgres' : 'bucket';
    if (tuneHeap) tuneGarbageCollection(cluster === undefined ? 'disk' : clusterStorage);
    let started: RunningBrokers | undefined = undefined;
    const random = new NodeRandom();
    const running = await startBrokers({
      ...options,
      runtime: {
        clock,
        random,
        disk: new NodeDisk(),
        network: new NodeNetwork(),
        readUrl,
        openFiles: openFileLimit(),
      },
      dir: data,
      storage,
      createBackup,
      version: VERSION,
      processSecret: Buffer.from(random.bytes(32)).toString('hex'),
      config,
      logger,
      ...createBrokerServices(config, () => started, logger),
      async loadMirrors(brokers, target) {
        const { internalClientOptions } = await import('@moldau/broker/internal-client');
        const { MirrorService } = await import('@moldau/mirror');
        const { clock: brokerClock, random } = brokers.brokers[0]!.context;
        const connection = internalClientOptions(brokers);
        return new MirrorService({
          target,
          connection,
          clock: brokerClock,
          random,
          logger,
          files: {
            directory:
              connectDirectory === undefined ? undefined : { disk: new NodeDisk(), path: connectDirectory },
          },
        });
      },
      onFatal: (reason) => {
        logger.fatal(
          { event: 'broker.fatal_error', err: reason },
          'broker cannot store data durably, exiting',
        );
        onFatal(reason);
      },
    });
    started = running;
    let metrics: { close(): void } | undefined;
    const stop = (): Promise<void> => running.stop().finally(() => metrics?.close());
    try {
      metrics = await startProcessMetrics(running, { engine, clock, logger });
      if (tuneHeap) scheduleStartupGc();
      return await createHost(running, stop);
    } catch (error) {
      await stop();
      throw error;
    }
  };
}

async function prepareBackup(spec: BackupSpec): Promise<Parameters<typeof startBrokers>[0]['createBackup']> {
  const { Backup } = await import('@moldau/broker/backup');
  return (sources) => {
    const { clock, random } = sources;
    return new Backup({ ...spec, openStore: () => openBackupLocation(spec, { clock, random }) }, sources);
  };
}

async function createHost(running: RunningBrokers, stop: () => Promise<void>): Promise<LocalBrokers> {
  const first = running.brokers[0]!;
  const loadSecurity = () => import('@moldau/broker/http-security');
  const usesSasl = first.context.config.listeners.some(({ sasl }) => sasl !== undefined);
  const security = usesSasl ? (await loadSecurity()).createHttpSecurity(first, readUrl) : undefined;
  let consoleAccess: Promise<ConsoleAccess> | undefined;
  const loadConsoleAccess = (): Promise<ConsoleAccess> =>
    (consoleAccess ??= import('@moldau/broker/console-access').then(
      ({ ConsoleAccess }) => new ConsoleAccess(running),
    ));
  const { metadata, audit } = first.context;
  let aclSnapshot: AclSnapshot | undefined;
  return {
    running,
    addresses: running.addresses,
    get config() {
      return first.context.config;
    },
    get notReadyReason() {
      return running.health.notReadyReason;
    },
    watchServices: (describe) => running.health.watchServices(describe),
    ensureUser: (name, password, replace) => ensureUser(first, name, password, replace),
    recordIdentity: () => running.recordIdentity(),
    authenticate: async (credentials, address) => security?.authenticate(credentials, address),
    canDescribeCluster: async (user, address) =>
      (await loadSecurity()).canDescribeCluster(first, user, address),
    reportHealth: (maxWaitMs) => running.health.report(maxWaitMs),
    collectMetrics: () => running.metrics.collect(),
    recordHistory: async () => running.recordHistory(),
    describeConsoleAccess: async () => (await loadConsoleAccess()).describe(),
    describeConsoleUser: async (user) => (await loadConsoleAccess()).describeUser(user),
    logOutOfConsole: async (user, session) => (await loadConsoleAccess()).logOut(user, session),
    hostRestrictedUsers: async () => (await loadConsoleAccess()).hostRestrictedUsers(),
    describeConnectState: async () => describeConnectState(first.context),
    describeConnectAccess: () => describeConnectAccess(running),
    canReadArchive: async (client, topic) => canReadArchive(first.context, client, topic),
    canUseConnectors: async (client, operation) => canUseConnectors(first.context, client, operation),
    describeMemberAccess: async () =>
      (await import('@moldau/broker/internal-client')).describeMemberAccess(running),
    async describeAcls(knownVersion) {
      const { acls } = metadata.image;
      if (aclSnapshot?.acls !== acls) aclSnapshot = { version: crypto.randomUUID(), acls };
      return aclSnapshot.version === knownVersion ? undefined : { ...aclSnapshot, acls: new Map(acls) };
    },
    writeAudit: async (call) =>
      call.method === 'record' ? audit.record(...call.args) : audit.denied(...call.args),
    openRegistryAccess: () => openLocalRegistryAccess(first.context.config, () => running),
    addMetrics: (collect) =>
      void running.metrics.register((out) => collect().forEach((each) => out.addFamily(each))),
    stop,
  };
}
