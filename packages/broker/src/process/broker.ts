// One broker: its listeners, API handlers and coordinators. Partitions and metadata are shared by all brokers
// of the process.
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import type { Address, Clock, Dialer, Network, Random } from '@moldau/runtime';
import { allApis } from '../api/all-apis.ts';
import { createDeadLetterTopic, ensureInternalTopic } from '../api/auto-create-topic.ts';
import { DELAYED_FETCH_PARTITION_BYTES, DelayedFetches } from '../api/fetch/delayed-fetches.ts';
import { FetchSessionCache } from '../api/fetch/fetch-session.ts';
import { TARGET_BYTES } from '../api/fetch/fetch-targets.ts';
import type { AnyApi, RequestContext, BrokerContext } from '../api/context.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import { consumerGroupConfig } from '../config/consumer-group-config.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { GroupConfigs } from '../config/group-config.ts';
import { GROUP_METADATA_TOPIC } from '../config/internal-topics.ts';
import { streamsGroupConfig } from '../config/streams-group-config.ts';
import { createGroupCoordinatorConfig } from '../coordinator/group/group-coordinator-config.ts';
import { GroupCoordinator } from '../coordinator/group/group-coordinator.ts';
import { ImageTopicCatalog } from '../coordinator/group/topic-catalog.ts';
import type { TransactionCoordinator } from '../coordinator/transaction/transaction-coordinator.ts';
import type { MetadataImage } from '../metadata/image/image.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { ConnectionMemoryPools } from '../network/connection-memory-pools.ts';
import { ConnectionServer } from '../network/connection-server.ts';
import { Dispatcher, type RequestInterceptor } from '../network/dispatcher.ts';
import type { ListenerContext, ListenerTlsContext } from '../network/listener-context.ts';
import { AuditLog } from '../observability/audit-log.ts';
import type { ClientTelemetry } from '../observability/client-metrics/client-telemetry.ts';
import type { Logger } from '../observability/logger.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import { PeerConnections } from '../peers/peer-connections.ts';
import type { InProcessConnections } from '../peers/peers.ts';
import type { CooperativeScheduler } from '../resources/cooperative-scheduler.ts';
import type { Decompressor } from '../resources/decompressor.ts';
import type { MemoryBudget } from '../resources/memory-budget.ts';
import { AccessControl, BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { ClientQuotas, QUOTA_TYPE_COUNT } from '../security/quotas/client-quotas.ts';
import type { MutationQuotas } from '../security/quotas/mutation-quotas.ts';
import { createAuthenticationPolicy } from '../security/sasl/authentication-policy.ts';
import { createAnonymousAuthenticator } from '../security/sasl/authenticator.ts';
import type { Membership } from '../security/sasl/peer-authentication.ts';
import type { ShareGroupServices } from '../share/share-group-services.ts';
import type { BufferPool } from '../storage/buffer-pool.ts';
import type { LogStore } from '../storage/partition-log.ts';
import { createShareServices } from './share-services.ts';
import { createPartitionVerifier, createTransactionCoordinator } from './transaction-services.ts';

/**
 * Handles a request from the broker to itself, in the API's highest version, without encoding it. Throws if
 * the API is unknown.
 */
export async function handleLocalRequest(
  broker: BrokerContext,
  apis: ReadonlyMap<number, AnyApi>,
  apiKey: number,
  request: unknown,
): Promise<unknown> {
  const api = apis.get(apiKey);
  if (api === undefined) throw new TypeError(`unsupported API key ${apiKey}`);
  return api.handle(broker, createLocalContext(broker, api.request.highestVersion), request);
}

/** A context without a connection: it is never throttled and never closes. */
const createLocalContext = (broker: BrokerContext, apiVersion: number): RequestContext => ({
  apiVersion,
  clientId: `broker-${broker.brokerId}`,
  principal: BROKER_PRINCIPAL,
  requestBytes: 0,
  clientHost: '/127.0.0.1',
  connection: {
    port: 0,
    listener: '',
    authenticator: createAnonymousAuthenticator(broker.clock),
    software: undefined,
  },
  memory: undefined,
  throttle: () => {},
  throttleForWork: () => 0,
  reserveResponseBytes: (requested) => requested,
  onClosed: () => () => {},
  onSent: (callback) => callback(),
});

export interface BrokerOptions {
  readonly brokerId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Network;
  readonly config: BrokerConfig;
  readonly metadata: MetadataStore;
  readonly partitions: PartitionManager;
  readonly logs: LogStore;
  readonly dataDirectory: string;
  readonly holdsLease: BrokerContext['holdsLease'];
  /** The number of sockets that this broker may use. */
  readonly maxSockets: number;
  /** Shared by all brokers of the process. */
  readonly mutationQuotas: MutationQuotas;
  /** Shared by all brokers of the process. */
  readonly memoryPools: ConnectionMemoryPools;
  /** This broker's part of the process's memory budget. */
  readonly memoryBudget: MemoryBudget;
  /** Buffers for Produce requests. Shared by all brokers of the process. */
  readonly bufferPool: BufferPool;
  /** Shared by all brokers of the process. */
  readonly scheduler: CooperativeScheduler;
  /** Shared by all brokers of the process. */
  readonly decompression: Decompressor;
  /** Shared by all brokers of the process. */
  readonly telemetry: ClientTelemetry;
  /** Opens connections to other brokers. */
  readonly peerDialer: Dialer;
  /** Fetches the text at a URL. */
  readonly readUrl: (url: string) => Promise<string>;
  /** See `Storage.membership`. */
  readonly membership: Membership | undefined;
  isInThisProcess(brokerId: number): boolean;
  /** Returns a broker's inter-broker address, or undefined if the broker is unknown. */
  findAddress(brokerId: number): Address | undefined;
  /** The connections between brokers of this process. */
  readonly ownConnections: InProcessConnections;
  /** Keyed by listener name. */
  readonly tls: ReadonlyMap<string, ListenerTlsContext>;
  /** If false, all work runs on the event loop. */
  readonly useThreads: boolean;
  readonly logger: Logger;
  /** For tests. */
  readonly interceptor?: RequestInterceptor | undefined;
}

const METADATA = { request: metadataRequest, response: metadataResponse };

export class Broker {
  readonly id: number;
  readonly groups: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  readonly shares: ShareGroupServices;
  readonly context: BrokerContext;
  readonly #peers: PeerConnections;
  readonly #unsubscribe: () => void;
  readonly #server: ConnectionServer;
  readonly #listenerContexts: readonly ListenerContext[];

  constructor(options: BrokerOptions) {
    const {
      brokerId,
      clock,
      random,
      config,
      memoryBudget,
      metadata,
      partitions,
      logs,
      dataDirectory,
      logger,
    } = options;
    this.id = brokerId;
    const apis = allApis();
    this.#peers = new PeerConnections({
      brokerId,
      network: options.peerDialer,
      clock,
      random,
      inProcessConnections: options.ownConnections,
      findAddress: (id) => options.findAddress(id),
      members: (id) => (options.isInThisProcess(id) ? undefined : options.membership),
      handleLocally: (apiKey, request) => handleLocalRequest(this.context, apis, apiKey, request),
    });
    this.#unsubscribe = metadata.subscribe((now, before) => {
      if (now.brokers !== before.brokers) this.#peers.onBrokersChanged();
      if (
        now.scramCredentials !== before.scramCredentials ||
        now.delegationTokens !== before.delegationTokens
      )
        this.#server.checkCredentials();
    });
    const partitionVerifier = createPartitionVerifier({ ...options, peers: this.#peers });
    const access = new AccessControl(config, () => metadata.image.acls);
    const audit = new AuditLog(logger, clock);
    this.shares = createShareServices({
      ...options,
      access,
      audit,
      peers: this.#peers,
      ensureTopic: (name) => ensureInternalTopic(this.context, name),
      createDeadLetterTopic: (name) => createDeadLetterTopic(this.context, name),
      currentConfig: () => this.context.config,
    });
    const image = () => metadata.image;
    const consumerConfigs = new GroupConfigs(image, config, brokerId, consumerGroupConfig);
    const streamsConfigs = new GroupConfigs(image, config, brokerId, streamsGroupConfig);
    this.groups = new GroupCoordinator({
      clock,
      random,
      config: {
        ...createGroupCoordinatorConfig(config, memoryBudget, consumerConfigs, streamsConfigs),
        share: { maxSize: config.share.maxGroupSize, forGroup: (groupId) => this.shares.getConfig(groupId) },
      },
      persister: this.shares.persister,
      partitions: () => offsetsPartitionCount(metadata.image, config),
      topics: new ImageTopicCatalog(image),
      verifier: partitionVerifier,
      onError: (error) =>
        logger.error(
          { event: 'group.write_failed', err: error },
          'group coordinator failed to store its state',
        ),
    });
    this.transactions = createTransactionCoordinator({
      ...options,
      peers: this.#peers,
      groupPartition: (groupId) => this.groups.partitionFor(groupId),
    });
    const effective = new DynamicBrokerConfig(config, () => metadata.image, brokerId);
    this.context = {
      brokerId,
      clock,
      random,
      get config() {
        return effective.current;
      },
      metadata,
      partitions,
      logs,
      dataDirectory,
      holdsLease: options.holdsLease,
      groups: this.groups,
      transactions: this.transactions,
      shares: this.shares,
      partitionVerifier,
      peers: this.#peers,
      fetchSessions: new FetchSessionCache(
        {
          slots: config.maxIncrementalFetchSessionCacheSlots,
          maxPartitions: memoryBudget.fetches / 2 / TARGET_BYTES,
        },
        random,
      ),
      delayedFetches: new DelayedFetches(clock, {
        maxFetches: config.maxWaitingFetches,
        maxPartitions: memoryBudget.fetches / 2 / DELAYED_FETCH_PARTITION_BYTES,
      }),
      access,
      audit,
      quotas: new ClientQuotas(
        () => metadata.image,
        { count: config.quotaWindowNum, sizeMs: config.quotaWindowSizeSeconds * 1000 },
        memoryBudget.rates / QUOTA_TYPE_COUNT,
      ),
      mutationQuotas: options.mutationQuotas,
      telemetry: options.telemetry,
      scheduler: options.scheduler,
      decompression: options.decompression,
      logger,
    };
    this.#listenerContexts = createListenerContexts(options, () => effective.current);
    const dispatcher = new Dispatcher(
      this.context,
      apis,
      options.memoryPools.largeRequests,
      options.interceptor,
    );
    this.#server = new ConnectionServer({
      network: options.network,
      ownConnections: options.ownConnections,
      clock,
      scheduler: options.scheduler,
      config: () => effective.current,
      dispatcher,
      quotas: this.context.quotas,
      memoryPools: options.memoryPools,
      memory: options.bufferPool,
      maxSockets: options.maxSockets,
      logs,
      logger,
      audit: this.context.audit,
    });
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

  /** Starts serving connections. */
  open(): void {
    this.#server.open();
  }

  /** Closes and rejects connections until `open` is called. */
  suspend(): void {
    this.#server.suspend();
  }

  /** Resolves to true if another broker reports that this one is no longer in the cluster. */
  isRemovedFromCluster(): Promise<boolean> {
    const { metadata, brokerId } = this.context;
    const others = [...metadata.image.brokers.keys()].filter((id) => id !== brokerId);
    const responses = others.map((id) => this.#peers.send(id, METADATA, newMetadataRequest({ topics: [] })));
    // The first such response decides, because other brokers may be unresponsive.
    return new Promise((resolve) => {
      const checks = responses.map(async (response) => {
        if ((await response).brokers.every(({ nodeId }) => nodeId !== brokerId)) resolve(true);
      });
      void Promise.allSettled(checks).then(() => resolve(false));
    });
  }

  /** Stops serving and completes delayed requests. Records that were already appended are still committed. */
  async close(): Promise<void> {
    await this.#server.stopListening();
    this.context.delayedFetches.close();
    this.groups.close();
    this.transactions.close();
    this.shares.partitions.close();
    this.shares.coordinator.close();
    this.#unsubscribe();
    this.#peers.close();
    this.#server.close();
  }
}

function createListenerContexts(
  { config, clock, random, metadata, membership, useThreads, tls, readUrl, logger }: BrokerOptions,
  current: () => BrokerConfig,
): ListenerContext[] {
  const deps = {
    clock,
    random,
    image: () => metadata.image,
    failureDelayMs: () => current().connectionFailedAuthenticationDelayMs,
    membership,
    useThreads,
    readUrl,
    logger,
    tokenKey: config.tokens.secretKey,
  };
  // As in Kafka, dynamic SASL configs take effect when a listener starts.
  const dynamic = new Map(current().listeners.map(({ name, sasl }) => [name, sasl]));
  return config.listeners.map(({ name, sasl }) => ({
    name,
    authentication: createAuthenticationPolicy(sasl && (dynamic.get(name) ?? sasl), deps),
    tls: tls.get(name),
  }));
}

/** Returns the partition count of `__consumer_offsets`, or the configured count if it does not exist yet. */
function offsetsPartitionCount(image: MetadataImage, config: BrokerConfig): number {
  return image.topics.get(GROUP_METADATA_TOPIC)?.partitions.length ?? config.offsetsTopicNumPartitions;
}
