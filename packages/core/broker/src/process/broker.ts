// One broker: its listeners, API handlers and coordinators. The ProcessContext and the NetworkContext are
// shared by all brokers of the process.
import { InternalLimit } from '@moldau/primitives';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { type Address, formatAddress } from '@moldau/runtime';
import { allApis } from '../api/all-apis.ts';
import { DELAYED_FETCH_PARTITION_BYTES, DelayedFetches } from '../api/fetch/delayed-fetches.ts';
import { FetchSessionCache } from '../api/fetch/fetch-session.ts';
import { TARGET_BYTES } from '../api/fetch/fetch-targets.ts';
import { isLeaderOnly } from '../api/fetch/follower-fetch.ts';
import { ReadRedirects } from '../api/fetch/read-redirects.ts';
import { ShareRetention } from '../api/share/share-retention.ts';
import type {
  AnyApi,
  BaseBrokerContext,
  BrokerContext,
  ProcessContext,
  RequestContext,
} from '../api/context.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import { CONSUMER_GROUP_CONFIGS, STREAMS_GROUP_CONFIGS } from '../config/definitions/group-configs.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { GroupConfigs } from '../config/group-config.ts';
import { GROUP_METADATA_TOPIC } from '../config/internal-topics.ts';
import { createGroupCoordinatorConfig } from '../coordinator/group/group-coordinator-config.ts';
import { GroupCoordinator } from '../coordinator/group/group-coordinator.ts';
import { ImageTopicCatalog } from '../coordinator/group/topic-catalog.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import type { MonitoredBroker } from '../monitoring/activity-monitor.ts';
import { SinkHolds } from '../monitoring/sink-holds.ts';
import type { NetworkContext } from '../network/client-session.ts';
import { ConnectionServer } from '../network/connection-server.ts';
import { Dispatcher } from '../network/dispatcher.ts';
import type { ListenerContext } from '../network/listener-context.ts';
import { AuditLog } from '../instrumentation/audit-log.ts';
import type { UnreachableBroker } from '../instrumentation/health/health-report.ts';
import { PeerConnections, type PeerConnectionsOptions } from '../peers/peer-connections.ts';
import type { MemoryBudget } from '../resources/memory-budget.ts';
import { AccessControl, BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { ClientQuotas, QUOTA_TYPE_COUNT } from '../security/quotas/client-quotas.ts';
import { createAuthenticationPolicy } from '../security/sasl/authentication-policy.ts';
import { createAnonymousAuthenticator } from '../security/sasl/authenticator.ts';
import { findPeerAddress } from './broker-addresses.ts';
import { applyPauses, createShareServices } from './share-services.ts';
import { createPartitionVerifier, createTransactionCoordinator } from './transaction-services.ts';

const MAX_WAITING_FETCHES = new InternalLimit('broker.waiting-fetches', 100_000, []);

const METADATA = { request: metadataRequest, response: metadataResponse };
const PEER_PROBE_TIMEOUT_MS = 8000;

export class Broker {
  readonly id: number;
  readonly context: BrokerContext;
  /** Separate connections for measuring consumer lag, whose lookups must not delay other requests. */
  readonly monitoringPeers: PeerConnections;
  readonly #shareRetention: ShareRetention;
  readonly #peers: PeerConnections;
  readonly #peerOptions: PeerConnectionsOptions;
  readonly #unsubscribe: () => void;
  readonly #server: ConnectionServer;
  readonly #listenerContexts: readonly ListenerContext[];

  /** @param memoryBudget this broker's part of the process's memory budget */
  constructor(brokerId: number, memoryBudget: MemoryBudget, shared: ProcessContext, network: NetworkContext) {
    const { clock, random, staticConfig: config, metadata, logger } = shared;
    const { localAddresses } = network;
    this.id = brokerId;
    const apis = allApis();
    const peerOptions: PeerConnectionsOptions = {
      brokerId,
      network: network.peerDialer,
      clock,
      random,
      inProcessConnections: network.inProcessConnections,
      findAddress: (id) => localAddresses.get(id) ?? findPeerAddress(metadata.image, id, config),
      getMembership: (id) => (localAddresses.has(id) ? undefined : shared.membership),
      handleLocally: (apiKey, request) => handleLocalRequest(this.context, apis, apiKey, request),
    };
    this.#peerOptions = peerOptions;
    this.#peers = new PeerConnections(peerOptions);
    this.monitoringPeers = new PeerConnections(peerOptions);
    this.#unsubscribe = metadata.subscribe((current, previous) => {
      if (current.brokers !== previous.brokers) {
        this.#peers.onBrokersChanged();
        this.monitoringPeers.onBrokersChanged();
      }
      if (
        current.runs !== previous.runs ||
        current.scramCredentials !== previous.scramCredentials ||
        current.staticOverrides !== previous.staticOverrides ||
        current.delegationTokens !== previous.delegationTokens
      )
        this.#server.checkCredentials();
      if (current.groupConfigs !== previous.groupConfigs) applyPauses(this.context.shares);
    });
    const base: BaseBrokerContext = {
      ...shared,
      brokerId,
      peers: this.#peers,
      access: new AccessControl(config, () => metadata.image.acls),
      audit: new AuditLog(logger, clock),
    };
    const partitionVerifier = createPartitionVerifier(base);
    const shares = createShareServices(base, memoryBudget, () => this.context);
    const image = () => metadata.image;
    const consumerConfigs = new GroupConfigs(image, config, brokerId, CONSUMER_GROUP_CONFIGS);
    const streamsConfigs = new GroupConfigs(image, config, brokerId, STREAMS_GROUP_CONFIGS);
    const groups = new GroupCoordinator({
      clock,
      random,
      config: {
        ...createGroupCoordinatorConfig(config, memoryBudget, consumerConfigs, streamsConfigs),
        share: { maxSize: config.share.maxGroupSize, forGroup: (groupId) => shares.getConfig(groupId) },
      },
      persister: shares.persister,
      partitions: () => offsetsPartitionCount(metadata.image, config),
      topics: new ImageTopicCatalog(image),
      verifier: partitionVerifier,
      onError: (error) =>
        logger.error(
          { event: 'group.write_failed', err: error },
          'group coordinator failed to store its state',
        ),
    });
    const transactions = createTransactionCoordinator(base, (groupId) => groups.partitionFor(groupId));
    const dynamicConfig = new DynamicBrokerConfig(config, () => metadata.image, brokerId);
    this.context = {
      ...base,
      get config() {
        return dynamicConfig.current;
      },
      groups,
      transactions,
      shares,
      partitionVerifier,
      fetchSessions: new FetchSessionCache(
        {
          slots: config.maxIncrementalFetchSessionCacheSlots,
          maxPartitions: memoryBudget.fetches / 2 / TARGET_BYTES,
        },
        random,
      ),
      delayedFetches: new DelayedFetches(clock, {
        maxFetches: MAX_WAITING_FETCHES.value,
        maxPartitions: memoryBudget.fetches / 2 / DELAYED_FETCH_PARTITION_BYTES,
      }),
      readRedirects: new ReadRedirects(metadata, clock, (topic) => isLeaderOnly(this.context, topic)),
      quotas: new ClientQuotas(
        () => metadata.image,
        { count: config.quotaWindowNum, sizeMs: config.quotaWindowSizeSeconds * 1000 },
        memoryBudget.rates / QUOTA_TYPE_COUNT,
      ),
    };
    this.#shareRetention = new ShareRetention(this.context);
    shared.partitions.holds ??= new SinkHolds(this.context);
    this.#listenerContexts = createListenerContexts(this.context, network);
    const dispatcher = new Dispatcher(
      this.context,
      apis,
      network.memoryPools.largeRequests,
      network.interceptor,
    );
    this.#server = new ConnectionServer({ ...network, broker: this.context, dispatcher });
  }

  /**
   * Binds one address per configured listener. Connections are rejected until `open` is called. Resolves to
   * the bound addresses.
   */
  listen(addresses: readonly Address[]): Promise<Address[]> {
    return this.#server.listen(
      addresses.map((address, i) => ({
        listenerContext: this.#listenerContexts[i] as ListenerContext,
        address,
      })),
    );
  }

  /** Lists the open connections, except those from other brokers. */
  *clients(): ReturnType<MonitoredBroker['clients']> {
    for (const { connection, principal, clientHost } of this.#server.sessions) {
      if (principal === BROKER_PRINCIPAL) continue;
      const { clientId = '', software: { name = '', version = '' } = {} } = connection;
      yield { clientId, softwareName: name, softwareVersion: version, principal, host: clientHost.slice(1) };
    }
  }

  /** Starts serving connections. */
  open(): void {
    this.#server.open();
  }

  /** Closes existing connections and rejects new ones until `open` is called. */
  suspend(): void {
    this.#server.suspend();
  }

  /** Closes the connections of clients, and those to other brokers. */
  disconnectAll(): void {
    for (const each of [this.#server, this.#peers, this.monitoringPeers]) each.disconnectAll();
  }

  /** Resolves to true if another broker reports that this broker is no longer in the cluster. */
  isRemovedFromCluster(): Promise<boolean> {
    const { metadata, brokerId } = this.context;
    const others = [...metadata.image.brokers.keys()].filter((id) => id !== brokerId);
    const responses = others.map((id) => this.#peers.send(id, METADATA, newMetadataRequest({ topics: [] })));
    // Resolve as soon as one response omits this broker, because the remaining brokers may be unresponsive.
    return new Promise((resolve) => {
      const checks = responses.map(async (response) => {
        if ((await response).brokers.every(({ nodeId }) => nodeId !== brokerId)) resolve(true);
      });
      void Promise.allSettled(checks).then(() => resolve(false));
    });
  }

  /**
   * Sends a request to each broker of another process, and resolves to those that do not respond. It uses new
   * connections, because a firewall or a changed CA can leave the established ones working.
   */
  async findUnreachableBrokers(): Promise<readonly UnreachableBroker[]> {
    const options = this.#peerOptions;
    const peers = new PeerConnections({ ...options, requestTimeoutMs: PEER_PROBE_TIMEOUT_MS });
    const probe = async (id: number): Promise<UnreachableBroker[]> => {
      const address = options.findAddress(id);
      if (address === undefined || options.getMembership(id) === undefined) return [];
      try {
        await peers.send(id, METADATA, newMetadataRequest({ topics: [] }));
        return [];
      } catch (error) {
        return [{ id, address: formatAddress(address), reason: (error as Error).message }];
      }
    };
    const found = await Promise.all(Array.from(this.context.metadata.image.brokers.keys(), probe));
    peers.close();
    return found.flat();
  }

  /**
   * Stops serving and completes delayed requests. Records that were already appended still become durable.
   */
  async close(): Promise<void> {
    await this.#server.stopListening();
    const { delayedFetches, readRedirects, groups, transactions, shares } = this.context;
    delayedFetches.close();
    readRedirects.close();
    groups.close();
    transactions.close();
    this.#shareRetention.close();
    shares.partitions.close();
    shares.coordinator.close();
    this.#unsubscribe();
    this.#peers.close();
    this.monitoringPeers.close();
    this.#server.close();
  }
}

function createListenerContexts(broker: BrokerContext, network: NetworkContext): ListenerContext[] {
  const deps = {
    ...broker,
    ...network,
    image: () => broker.metadata.image,
    failureDelayMs: () => broker.config.connectionFailedAuthenticationDelayMs,
    tokenKey: broker.staticConfig.tokens.secretKey,
  };
  // As in Kafka, dynamic SASL configs are read only when a listener starts.
  const dynamicSaslByListener = new Map(broker.config.listeners.map(({ name, sasl }) => [name, sasl]));
  return broker.staticConfig.listeners.map(({ name, sasl }) => ({
    name,
    authentication: createAuthenticationPolicy(sasl && (dynamicSaslByListener.get(name) ?? sasl), deps),
    tls: network.tls.get(name),
  }));
}

/**
 * Returns the partition count of `__consumer_offsets`, or the configured count if the topic does not exist
 * yet.
 */
function offsetsPartitionCount(image: MetadataImage, config: BrokerConfig): number {
  return image.topics.get(GROUP_METADATA_TOPIC)?.partitions.length ?? config.offsetsTopicNumPartitions;
}

/**
 * Handles a request from the broker to itself, in the API's highest version, without encoding it. Throws if
 * the API is unknown.
 */
async function handleLocalRequest(
  broker: BrokerContext,
  apis: ReadonlyMap<number, AnyApi>,
  apiKey: number,
  request: unknown,
): Promise<unknown> {
  const api = apis.get(apiKey);
  if (api === undefined) throw new TypeError(`unsupported API key ${apiKey}`);
  return api.handle(broker, createLocalContext(broker, api.request.highestVersion), request);
}

/**
 * Creates the context for a request that has no connection. The request is never throttled, and `onClosed`
 * never fires.
 */
const createLocalContext = (broker: BrokerContext, apiVersion: number): RequestContext => ({
  apiVersion,
  clientId: `broker-${broker.brokerId}`,
  principal: BROKER_PRINCIPAL,
  requestBytes: 0,
  clientHost: '/127.0.0.1',
  connection: {
    port: 0,
    localHost: '127.0.0.1',
    listener: '',
    authenticator: createAnonymousAuthenticator(broker.clock),
    software: undefined,
  },
  memory: undefined,
  throttle: () => {},
  applyRequestQuota: () => 0,
  reserveResponseBytes: (requested) => requested,
  onClosed: () => () => {},
  onNextRequest: () => () => {},
  onSent: (callback) => callback(),
});
