// One broker: its listeners, API handlers and coordinators. Partitions and metadata are shared by all brokers
// of the process.
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import type { Address, Clock, Dialer, Network, Random } from '@moldau/runtime';
import { GroupCoordinator } from './coordinator/group/group-coordinator.ts';
import { groupSettingsOf } from './coordinator/group/group-settings-of.ts';
import { TopicsOfImage } from './coordinator/group/topics-of-image.ts';
import type { TransactionCoordinator } from './coordinator/transaction/transaction-coordinator.ts';
import type { Decompression } from './fairness/decompression.ts';
import type { Turns } from './fairness/turns.ts';
import type { MemoryPlan } from './fairness/memory-plan.ts';
import { FetchSessionCache } from './handlers/fetch/fetch-session-cache.ts';
import { TARGET_BYTES } from './handlers/fetch/fetch-targets.ts';
import { WAITING_PARTITION_BYTES, WaitingFetches } from './handlers/fetch/waiting-fetches.ts';
import { createDeadLetterTopic, ensureInternalTopic } from './handlers/auto-create-topic.ts';
import { allApis } from './handlers/all-apis.ts';
import type { Services } from './handlers/services.ts';
import type { LogStore } from './log/partition-log.ts';
import type { MetadataImage } from './image/image.ts';
import { GroupConfigs } from './settings/group-configs.ts';
import { streamsGroupConfig } from './settings/streams-group-config.ts';
import { GROUP_METADATA_TOPIC } from './settings/internal-topics.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import { ownRequest } from './own-requests.ts';
import type { Partitions } from './partition/partitions.ts';
import type { OwnConnections } from './peers/own-connections.ts';
import { PeerConnections } from './peers/peer-connections.ts';
import type { ConnectionAccounts } from './server/connection-accounts.ts';
import { ConnectionServer } from './server/connection-server.ts';
import type { ReusedMemory } from './log/reused-memory.ts';
import { Dispatcher } from './server/dispatch.ts';
import type { Door, DoorTls } from './server/door.ts';
import type { RequestInterceptor } from './server/request-interceptor.ts';
import { Access } from './security/acls/access.ts';
import { ClientQuotas, QUOTA_KINDS } from './security/quotas/client-quotas.ts';
import type { MutationQuotas } from './security/quotas/mutation-quotas.ts';
import { loginRulesOf } from './security/sasl/login-rules.ts';
import type { Membership } from './security/sasl/membership.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import { consumerGroupConfig } from './settings/consumer-group-config.ts';
import { EffectiveSettings } from './settings/effective-settings.ts';
import type { ClientTelemetry } from './telemetry/client-metrics/client-telemetry.ts';
import { Audit } from './telemetry/audit.ts';
import type { Logger } from './telemetry/logger.ts';
import type { Shares } from './share/shares.ts';
import { sharesOfBroker } from './shares-of-broker.ts';
import { partitionVerifierOfBroker, transactionsOfBroker } from './transactions-of-broker.ts';

export interface BrokerOptions {
  readonly brokerId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Network;
  readonly settings: BrokerSettings;
  readonly metadata: MetadataStore;
  readonly partitions: Partitions;
  readonly logs: LogStore;
  readonly dataFolder: string;
  readonly holdsLease: Services['holdsLease'];
  /** The number of sockets that this broker may use. */
  readonly maxSockets: number;
  /** Shared by all brokers of the process. */
  readonly mutationQuotas: MutationQuotas;
  /** Shared by all brokers of the process. */
  readonly accounts: ConnectionAccounts;
  /** This broker's part of the process's memory budget. */
  readonly plan: MemoryPlan;
  /** Buffers for Produce requests. Shared by all brokers of the process. */
  readonly memory: ReusedMemory;
  /** Shared by all brokers of the process. */
  readonly turns: Turns;
  /** Shared by all brokers of the process. */
  readonly decompression: Decompression;
  /** Shared by all brokers of the process. */
  readonly telemetry: ClientTelemetry;
  /** Opens connections to other brokers. */
  readonly peerDialer: Dialer;
  /** Fetches the text at a URL. */
  readonly readUrl: (url: string) => Promise<string>;
  /** See `Storage.membership`. */
  readonly members: Membership | undefined;
  isOfThisProcess(brokerId: number): boolean;
  /** Returns a broker's inter-broker address, or undefined if the broker is unknown. */
  addressOf(brokerId: number): Address | undefined;
  /** The connections between brokers of this process. */
  readonly ownConnections: OwnConnections;
  /** Keyed by listener name. */
  readonly tls: ReadonlyMap<string, DoorTls>;
  /** If false, all work runs on the event loop. */
  readonly threads: boolean;
  readonly logger: Logger;
  /** For tests. */
  readonly interceptor?: RequestInterceptor | undefined;
}

const METADATA = { request: metadataRequest, response: metadataResponse };

export class Broker {
  readonly id: number;
  readonly groups: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  readonly shares: Shares;
  readonly services: Services;
  readonly #peers: PeerConnections;
  readonly #unsubscribe: () => void;
  readonly #server: ConnectionServer;
  readonly #doors: readonly Door[];

  constructor(options: BrokerOptions) {
    const { brokerId, clock, random, settings, plan, metadata, partitions, logs, dataFolder, logger } =
      options;
    this.id = brokerId;
    const apis = allApis();
    this.#peers = new PeerConnections({
      brokerId,
      network: options.peerDialer,
      clock,
      random,
      ownConnections: options.ownConnections,
      addressOf: (id) => options.addressOf(id),
      members: (id) => (options.isOfThisProcess(id) ? undefined : options.members),
      own: (apiKey, request) => ownRequest(this.services, apis, apiKey, request),
    });
    this.#unsubscribe = metadata.subscribe((now, before) => {
      if (now.brokers !== before.brokers) this.#peers.brokersChanged();
      if (
        now.scramCredentials !== before.scramCredentials ||
        now.delegationTokens !== before.delegationTokens
      )
        this.#server.checkCredentials();
    });
    const partitionVerifier = partitionVerifierOfBroker({ ...options, peers: this.#peers });
    const access = new Access(settings, () => metadata.image.acls);
    const audit = new Audit(logger, clock);
    this.shares = sharesOfBroker({
      ...options,
      access,
      audit,
      peers: this.#peers,
      ensureTopic: (name) => ensureInternalTopic(this.services, name),
      createDeadLetterTopic: (name) => createDeadLetterTopic(this.services, name),
      currentSettings: () => this.services.settings,
    });
    const image = () => metadata.image;
    const consumerConfigs = new GroupConfigs(image, settings, brokerId, consumerGroupConfig);
    const streamsConfigs = new GroupConfigs(image, settings, brokerId, streamsGroupConfig);
    this.groups = new GroupCoordinator({
      clock,
      random,
      settings: {
        ...groupSettingsOf(settings, plan, consumerConfigs, streamsConfigs),
        share: { maxSize: settings.share.maxGroupSize, of: (groupId) => this.shares.configOf(groupId) },
      },
      shareStates: this.shares.states,
      partitions: () => groupPartitions(metadata.image, settings),
      topics: new TopicsOfImage(image),
      verifier: partitionVerifier,
      onError: (error) =>
        logger.error({ event: 'group.write_failed', err: error }, 'group coordinator failed to store its state'),
    });
    this.transactions = transactionsOfBroker({
      ...options,
      peers: this.#peers,
      groupPartition: (groupId) => this.groups.partitionFor(groupId),
    });
    const effective = new EffectiveSettings(settings, () => metadata.image, brokerId);
    this.services = {
      brokerId,
      clock,
      random,
      get settings() {
        return effective.current;
      },
      metadata,
      partitions,
      logs,
      dataFolder,
      holdsLease: options.holdsLease,
      groups: this.groups,
      transactions: this.transactions,
      shares: this.shares,
      partitionVerifier,
      peers: this.#peers,
      fetchSessions: new FetchSessionCache(
        {
          slots: settings.maxIncrementalFetchSessionCacheSlots,
          maxPartitions: plan.fetches / 2 / TARGET_BYTES,
        },
        random,
      ),
      waitingFetches: new WaitingFetches(clock, {
        waits: settings.maxWaitingFetches,
        maxPartitions: plan.fetches / 2 / WAITING_PARTITION_BYTES,
      }),
      access,
      audit,
      quotas: new ClientQuotas(
        () => metadata.image,
        { number: settings.quotaWindowNum, sizeMs: settings.quotaWindowSizeSeconds * 1000 },
        plan.rates / QUOTA_KINDS,
      ),
      mutationQuotas: options.mutationQuotas,
      telemetry: options.telemetry,
      turns: options.turns,
      decompression: options.decompression,
      logger,
    };
    this.#doors = doorsOf(options, () => effective.current);
    const dispatcher = new Dispatcher(this.services, apis, options.accounts.long, options.interceptor);
    this.#server = new ConnectionServer({
      network: options.network,
      ownConnections: options.ownConnections,
      clock,
      turns: options.turns,
      settings: () => effective.current,
      dispatcher,
      quotas: this.services.quotas,
      accounts: options.accounts,
      memory: options.memory,
      maxSockets: options.maxSockets,
      logs,
      logger,
      audit: this.services.audit,
    });
  }

  /**
   * Binds one address per configured listener. Connections are rejected until `open` is called. Resolves to
   * the bound addresses.
   */
  listen(addresses: readonly Address[]): Promise<Address[]> {
    return this.#server.listen(addresses.map((address, i) => ({ door: this.#doors[i] as Door, address })));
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
  isLeftOut(): Promise<boolean> {
    const { metadata, brokerId } = this.services;
    const others = [...metadata.image.brokers.keys()].filter((id) => id !== brokerId);
    const answers = others.map((id) => this.#peers.ask(id, METADATA, newMetadataRequest({ topics: [] })));
    // The first such response decides, because other brokers may be unresponsive.
    return new Promise((resolve) => {
      const heard = answers.map(async (answer) => {
        if ((await answer).brokers.every(({ nodeId }) => nodeId !== brokerId)) resolve(true);
      });
      void Promise.allSettled(heard).then(() => resolve(false));
    });
  }

  /** Stops serving and completes delayed requests. Records that were already appended are still committed. */
  async close(): Promise<void> {
    await this.#server.stopListening();
    this.services.waitingFetches.close();
    this.groups.close();
    this.transactions.close();
    this.shares.partitions.close();
    this.shares.coordinator.close();
    this.#unsubscribe();
    this.#peers.close();
    this.#server.close();
  }
}

function doorsOf(
  { settings, clock, random, metadata, members, threads, tls, readUrl, logger }: BrokerOptions,
  current: () => BrokerSettings,
): Door[] {
  const surroundings = {
    clock,
    random,
    image: () => metadata.image,
    failureDelayMs: () => current().connectionFailedAuthenticationDelayMs,
    members,
    threads,
    readUrl,
    logger,
    tokenKey: settings.tokens.secretKey,
  };
  // As in Kafka, dynamic SASL configs take effect when a listener starts.
  const dynamic = new Map(current().listeners.map(({ name, sasl }) => [name, sasl]));
  return settings.listeners.map(({ name, sasl }) => ({
    name,
    login: loginRulesOf(sasl && (dynamic.get(name) ?? sasl), surroundings),
    tls: tls.get(name),
  }));
}

/** Returns the partition count of `__consumer_offsets`, or the configured count if it does not exist yet. */
function groupPartitions(image: MetadataImage, settings: BrokerSettings): number {
  return image.topics.get(GROUP_METADATA_TOPIC)?.partitions.length ?? settings.offsetsTopicNumPartitions;
}
