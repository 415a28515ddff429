// The admin client. It organizes Kafka's admin APIs by resource, and loads the code for each resource on
// first use. Its only state is the set of recently created topics.

import type { Cluster } from '../cluster/cluster.ts';
import type { TopicPartition } from '../record.ts';
import { ADMIN_RULES } from './admin-rules.ts';
import type {
  ClusterDescription,
  DescribeClusterOptions,
  DescribeFeaturesOptions,
  Feature,
  FeatureUpdate,
} from './cluster.ts';
import type { ConfigsAdmin } from './configs/configs-admin.ts';
import { AdminContext } from './core/admin-context.ts';
import type { CallOptions } from './core/call-options.ts';
import { lazyLoad } from './core/lazy-load.ts';
import type { OneOrMany, Results } from './core/results.ts';
import type { GroupsAdmin } from './groups/groups-admin.ts';
import type { ShareGroupsAdmin } from './groups/share-groups.ts';
import type { ListOffsetsOptions, ListOffsetsResult, OffsetSpec } from './list-offsets.ts';
import type { LogDirsAdmin } from './log-dirs.ts';
import type { QuorumAdmin } from './quorum.ts';
import type { QuotasAdmin } from './quotas.ts';
import type {
  AlterReassignmentsOptions,
  ElectionType,
  OngoingReassignment,
  Reassignment,
} from './reassignments.ts';
import type { AclsAdmin } from './security/acls.ts';
import type { TokensAdmin } from './security/delegation-tokens.ts';
import type { UsersAdmin } from './security/users.ts';
import type { TopicsAdmin } from './topics/topics-admin.ts';
import type {
  ActiveProducer,
  DescribeProducersOptions,
  FencedProducer,
  FindHangingOptions,
  HangingTransaction,
  ListedTransaction,
  ListTransactionsOptions,
  TransactionDescription,
  TransactionToAbort,
} from './transactions.ts';

/**
 * Administers a Kafka cluster.
 *
 *     await kafka.admin.topics.create({ topic: 'orders', partitions: 12 });
 *     const lag = await kafka.admin.groups.lag('billing');
 *
 * Many methods accept either a single item or an array. Called with a single item, such a method returns the
 * item's value or throws a KafkaError. Called with an array, it returns `Results`, which holds a value or an
 * error for each item. Use `orThrow()` to require that all items succeed. If the entire call fails, the
 * method throws in both forms.
 *
 * Every method accepts `{ signal, timeout }`. The timeout is in milliseconds and defaults to 60,000. Until it
 * expires, the client retries requests that fail because of a lost connection, a quota violation, or a change
 * of leader, coordinator or controller.
 */
export interface Admin {
  readonly topics: TopicsAdmin;
  readonly configs: ConfigsAdmin;
  readonly groups: GroupsAdmin;
  readonly offsets: OffsetsAdmin;
  /** Quotas for users, client IDs and IP addresses. */
  readonly quotas: QuotasAdmin;
  readonly acls: AclsAdmin;
  /** SCRAM credentials (KIP-554). */
  readonly users: UsersAdmin;
  readonly transactions: TransactionsAdmin;
  readonly reassignments: ReassignmentsAdmin;
  readonly logDirs: LogDirsAdmin;
  readonly cluster: ClusterAdmin;
  /** The KRaft controller quorum. */
  readonly quorum: QuorumAdmin;
  /** Delegation tokens (KIP-48). */
  readonly tokens: TokensAdmin;
  /** Share group offsets (KIP-932). Use `groups.describe` for the members of a share group. */
  readonly shareGroups: ShareGroupsAdmin;
}

interface OffsetsAdmin {
  /** Looks up the earliest or latest offset of partitions, or the offset for a timestamp. */
  readonly list: OneOrMany<OffsetSpec, ListOffsetsResult, ListOffsetsOptions, TopicPartition>;
}

interface TransactionsAdmin {
  /** Lists the transactional IDs on all coordinators (KIP-664). */
  list(options?: ListTransactionsOptions): Promise<readonly ListedTransaction[]>;
  readonly describe: OneOrMany<string, TransactionDescription, CallOptions>;
  /** Describes the idempotent and transactional producers that write to partitions (KIP-664). */
  readonly describeProducers: OneOrMany<TopicPartition, readonly ActiveProducer[], DescribeProducersOptions>;
  /**
   * Fences the producers with these transactional IDs by bumping their epoch, and aborts their open
   * transactions (KIP-618).
   */
  readonly fence: OneOrMany<string, FencedProducer, CallOptions>;
  /**
   * Aborts a hanging transaction in one partition (KIP-664). Use it only as a last resort, on a transaction
   * that `findHanging` reported.
   */
  abort(transaction: TransactionToAbort, options?: CallOptions): Promise<void>;
  /** Finds transactions that are open in a partition but that no coordinator will complete (KIP-664). */
  findHanging(options?: FindHangingOptions): Promise<readonly HangingTransaction[]>;
}

interface ReassignmentsAdmin {
  readonly alter: OneOrMany<Reassignment, void, AlterReassignmentsOptions, TopicPartition>;
  /** Lists the reassignments in progress (KIP-455). */
  list(
    options?: CallOptions & { readonly partitions?: readonly TopicPartition[] },
  ): Promise<readonly OngoingReassignment[]>;
  /** Triggers a preferred or unclean leader election (KIP-460). */
  electLeaders(
    type: ElectionType,
    partitions: 'all' | readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<Results<TopicPartition, void>>;
}

interface ClusterAdmin {
  /** Describes the brokers and the controller. */
  describe(options?: DescribeClusterOptions): Promise<ClusterDescription>;
  /** Lists the finalized and supported feature levels, sorted by name (KIP-584). */
  features(options?: DescribeFeaturesOptions): Promise<readonly Feature[]>;
  /**
   * Updates feature levels atomically (KIP-584).
   *
   * @throws KafkaError INVALID_UPDATE_VERSION, FEATURE_UPDATE_FAILED or CLUSTER_AUTHORIZATION_FAILED
   */
  updateFeatures(
    updates: readonly FeatureUpdate[],
    options?: CallOptions & { readonly validateOnly?: boolean },
  ): Promise<void>;
  /** Removes the registration of a broker that has been shut down permanently. */
  unregisterBroker(id: number, options?: CallOptions): Promise<void>;
  /**
   * Removes the registration of a KRaft controller that has been shut down permanently. Requires Kafka 4.4.
   *
   * @throws KafkaError CONTROLLER_ID_NOT_REGISTERED, INVALID_REQUEST (for the active controller),
   *   CLUSTER_AUTHORIZATION_FAILED or UNSUPPORTED_BY_BROKER
   */
  unregisterController(id: number, options?: CallOptions): Promise<void>;
}

export function createAdmin(cluster: Cluster): Admin {
  const context = new AdminContext(cluster);
  return {
    topics: lazyLoad<TopicsAdmin>('topics', ADMIN_RULES.topics, async () =>
      (await import('./topics/topics-admin.ts')).topicsAdmin(context),
    ),
    configs: lazyLoad<ConfigsAdmin>('configs', ADMIN_RULES.configs, async () =>
      (await import('./configs/configs-admin.ts')).configsAdmin(context),
    ),
    groups: lazyLoad<GroupsAdmin>('groups', ADMIN_RULES.groups, async () =>
      (await import('./groups/groups-admin.ts')).groupsAdmin(context),
    ),
    offsets: lazyLoad<OffsetsAdmin>('offsets', ADMIN_RULES.offsets, async () => {
      const { listOffsets } = await import('./list-offsets.ts');
      return { list: listOffsets(context) };
    }),
    quotas: lazyLoad<QuotasAdmin>('quotas', ADMIN_RULES.quotas, async () =>
      (await import('./quotas.ts')).quotasAdmin(context),
    ),
    acls: lazyLoad<AclsAdmin>('acls', ADMIN_RULES.acls, async () =>
      (await import('./security/acls.ts')).aclsAdmin(context),
    ),
    users: lazyLoad<UsersAdmin>('users', ADMIN_RULES.users, async () =>
      (await import('./security/users.ts')).usersAdmin(context),
    ),
    transactions: transactionsAdmin(context),
    reassignments: reassignmentsAdmin(context),
    logDirs: lazyLoad<LogDirsAdmin>('logDirs', ADMIN_RULES.logDirs, async () =>
      (await import('./log-dirs.ts')).logDirsAdmin(context),
    ),
    cluster: clusterAdmin(context),
    quorum: lazyLoad<QuorumAdmin>('quorum', ADMIN_RULES.quorum, async () =>
      (await import('./quorum.ts')).quorumAdmin(context),
    ),
    tokens: lazyLoad<TokensAdmin>('tokens', ADMIN_RULES.tokens, async () =>
      (await import('./security/delegation-tokens.ts')).tokensAdmin(context),
    ),
    shareGroups: lazyLoad<ShareGroupsAdmin>('shareGroups', ADMIN_RULES.shareGroups, async () =>
      (await import('./groups/share-groups.ts')).shareGroupsAdmin(context),
    ),
  };
}

function transactionsAdmin(context: AdminContext): TransactionsAdmin {
  return lazyLoad<TransactionsAdmin>('transactions', ADMIN_RULES.transactions, async () => {
    const apis = await import('./transactions.ts');
    return {
      list: (options) => apis.listTransactions(context, options),
      describe: apis.describeTransactions(context),
      describeProducers: apis.describeProducers(context),
      fence: apis.fenceProducers(context),
      abort: (transaction, options) => apis.abortTransaction(context, transaction, options),
      findHanging: (options) => apis.findHanging(context, options),
    };
  });
}

function reassignmentsAdmin(context: AdminContext): ReassignmentsAdmin {
  return lazyLoad<ReassignmentsAdmin>('reassignments', ADMIN_RULES.reassignments, async () => {
    const apis = await import('./reassignments.ts');
    return {
      alter: apis.alterReassignments(context),
      list: (options) => apis.listReassignments(context, options),
      electLeaders: (type, partitions, options) => apis.electLeaders(context, type, partitions, options),
    };
  });
}

function clusterAdmin(context: AdminContext): ClusterAdmin {
  return lazyLoad<ClusterAdmin>('cluster', ADMIN_RULES.cluster, async () => {
    const [cluster, quorum] = await Promise.all([
      import('./cluster.ts'),

      import('./quorum.ts'),
    ]);
    return {
      describe: (options) => cluster.describeCluster(context, options),
      features: (options) => cluster.describeFeatures(context, options),
      updateFeatures: (updates, options) => cluster.updateFeatures(context, updates, options),
      unregisterBroker: (id, options) => quorum.unregisterBroker(context, id, options),
      unregisterController: (id, options) => quorum.unregisterController(context, id, options),
    };
  });
}
