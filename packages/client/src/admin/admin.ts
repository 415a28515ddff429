// The admin: one object a client, every administrative API of Kafka grouped by what it is about. It keeps no state but the topics
// it has just made, and loads an API when it is first called.

import type { Cluster } from '../cluster/cluster.ts';
import type { TopicPartition } from '../record.ts';
import type { ClusterDescription, DescribeClusterOptions } from './cluster-info/describe-cluster.ts';
import type { DescribeFeaturesOptions, Feature, FeatureUpdate } from './cluster-info/features.ts';
import type { QuorumAdmin } from './cluster-info/quorum.ts';
import type { ConfigsAdmin } from './configs/configs-admin.ts';
import type { CallOptions } from './core/call-options.ts';
import { AdminDoor } from './core/door.ts';
import { loadedWhenCalled } from './core/loaded-when-called.ts';
import type { OneOrMany, Results } from './core/results.ts';
import type { GroupsAdmin } from './groups/groups-admin.ts';
import type { LogDirsAdmin } from './log-dirs/log-dirs.ts';
import type { ListOffsetsOptions, OffsetAnswer, OffsetQuestion } from './offsets/list-offsets.ts';
import type { QuotasAdmin } from './quotas/quotas.ts';
import type { AlterReassignmentsOptions, Reassignment } from './reassignments/alter-reassignments.ts';
import type { ElectionType } from './reassignments/elect-leaders.ts';
import type { OngoingReassignment } from './reassignments/list-reassignments.ts';
import type { AclsAdmin } from './security/acls.ts';
import type { UsersAdmin } from './security/users.ts';
import type { ShareGroupsAdmin } from './share-groups/share-groups.ts';
import type { TokensAdmin } from './tokens/delegation-tokens.ts';
import type { TopicsAdmin } from './topics/topics-admin.ts';
import type { TransactionToAbort } from './transactions/abort-transaction.ts';
import type { ActiveProducer, DescribeProducersOptions } from './transactions/describe-producers.ts';
import type { TransactionDescription } from './transactions/describe-transactions.ts';
import type { FencedProducer } from './transactions/fence-producers.ts';
import type { FindHangingOptions, HangingTransaction } from './transactions/find-hanging.ts';
import type { ListedTransaction, ListTransactionsOptions } from './transactions/list-transactions.ts';

/**
 * Administration of a cluster.
 *
 *     await kafka.admin.topics.create({ topic: 'orders', partitions: 12 });
 *     const lag = await kafka.admin.groups.lag('billing');
 *
 * A method that is given one thing returns its value or throws its KafkaError. Given an array it returns `Results`: a value or an error for each,
 * and `orThrow()` for all or an error. A failure of the call as a whole is thrown either way. All calls take `{ signal, timeout }` (ms, default
 * 60,000) and repeat within that time what may succeed later: moved leaders, coordinators and controllers, lost connections, quotas.
 */
export interface Admin {
  readonly topics: TopicsAdmin;
  readonly configs: ConfigsAdmin;
  readonly groups: GroupsAdmin;
  readonly offsets: OffsetsAdmin;
  /** Limits of users, client ids and addresses. */
  readonly quotas: QuotasAdmin;
  readonly acls: AclsAdmin;
  /** SCRAM users. */
  readonly users: UsersAdmin;
  readonly transactions: TransactionsAdmin;
  readonly reassignments: ReassignmentsAdmin;
  readonly logDirs: LogDirsAdmin;
  readonly cluster: ClusterAdmin;
  /** The quorum of controllers. */
  readonly quorum: QuorumAdmin;
  /** Delegation tokens. */
  readonly tokens: TokensAdmin;
  /** Offsets of share groups; their members are told by `groups.describe`. */
  readonly shareGroups: ShareGroupsAdmin;
}

export interface OffsetsAdmin {
  /** Where partitions begin, end, or reach a time. */
  readonly list: OneOrMany<OffsetQuestion, OffsetAnswer, ListOffsetsOptions, TopicPartition>;
}

export interface TransactionsAdmin {
  /** The transactional ids of all coordinators. */
  list(options?: ListTransactionsOptions): Promise<readonly ListedTransaction[]>;
  readonly describe: OneOrMany<string, TransactionDescription, CallOptions>;
  /** Who writes to partitions with a producer id. */
  readonly describeProducers: OneOrMany<TopicPartition, readonly ActiveProducer[], DescribeProducersOptions>;
  /** Ends what producers with these transactional ids have open, and lets none of them go on: their ids get a new epoch (KIP-618). */
  readonly fence: OneOrMany<string, FencedProducer, CallOptions>;
  /** Ends a transaction that hangs in one partition. A last resort: see `findHanging`. */
  abort(transaction: TransactionToAbort, options?: CallOptions): Promise<void>;
  /** Transactions that nobody will end. */
  findHanging(options?: FindHangingOptions): Promise<readonly HangingTransaction[]>;
}

export interface ReassignmentsAdmin {
  readonly alter: OneOrMany<Reassignment, void, AlterReassignmentsOptions, TopicPartition>;
  /** Those under way. */
  list(
    options?: CallOptions & { readonly partitions?: readonly TopicPartition[] },
  ): Promise<readonly OngoingReassignment[]>;
  electLeaders(
    type: ElectionType,
    partitions: 'all' | readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<Results<TopicPartition, void>>;
}

export interface ClusterAdmin {
  /** Its brokers and controller. */
  describe(options?: DescribeClusterOptions): Promise<ClusterDescription>;
  features(options?: DescribeFeaturesOptions): Promise<readonly Feature[]>;
  /** All or none. */
  updateFeatures(
    updates: readonly FeatureUpdate[],
    options?: CallOptions & { readonly validateOnly?: boolean },
  ): Promise<void>;
  /** Forgets a broker that will not come back. */
  unregisterBroker(id: number, options?: CallOptions): Promise<void>;
  /**
   * Removes the registration of a KRaft controller that was shut down for good. Requires Kafka 4.4.
   * @throws KafkaError CONTROLLER_ID_NOT_REGISTERED, INVALID_REQUEST (it is the active controller),
   *   CLUSTER_AUTHORIZATION_FAILED, UNSUPPORTED_BY_BROKER
   */
  unregisterController(id: number, options?: CallOptions): Promise<void>;
}

export function createAdmin(cluster: Cluster): Admin {
  const door = new AdminDoor(cluster);
  return {
    topics: loadedWhenCalled<TopicsAdmin>(
      {
        list: true,
        describe: true,
        create: true,
        delete: true,
        addPartitions: true,
        deleteRecords: true,
        empty: true,
        apply: true,
      },
      async () => (await import('./topics/topics-admin.ts')).topicsAdmin(door),
    ),
    configs: loadedWhenCalled<ConfigsAdmin>({ describe: true, alter: true, listResources: true }, async () =>
      (await import('./configs/configs-admin.ts')).configsAdmin(door),
    ),
    groups: loadedWhenCalled<GroupsAdmin>(
      {
        list: true,
        describe: true,
        delete: true,
        committed: true,
        lag: true,
        seek: true,
        alterOffsets: true,
        deleteOffsets: true,
        removeMembers: true,
        export: true,
      },
      async () => (await import('./groups/groups-admin.ts')).groupsAdmin(door),
    ),
    offsets: loadedWhenCalled<OffsetsAdmin>({ list: true }, async () => {
      const { listOffsets } = await import('./offsets/list-offsets.ts');
      return { list: listOffsets(door) };
    }),
    quotas: loadedWhenCalled<QuotasAdmin>({ describe: true, alter: true }, async () =>
      (await import('./quotas/quotas.ts')).quotasAdmin(door),
    ),
    acls: loadedWhenCalled<AclsAdmin>({ list: true, create: true, delete: true }, async () =>
      (await import('./security/acls.ts')).aclsAdmin(door),
    ),
    users: loadedWhenCalled<UsersAdmin>({ list: true, describe: true, set: true, delete: true }, async () =>
      (await import('./security/users.ts')).usersAdmin(door),
    ),
    transactions: transactionsAdmin(door),
    reassignments: reassignmentsAdmin(door),
    logDirs: loadedWhenCalled<LogDirsAdmin>({ describe: true, move: true }, async () =>
      (await import('./log-dirs/log-dirs.ts')).logDirsAdmin(door),
    ),
    cluster: clusterAdmin(door),
    quorum: loadedWhenCalled<QuorumAdmin>({ describe: true, addVoter: true, removeVoter: true }, async () =>
      (await import('./cluster-info/quorum.ts')).quorumAdmin(door),
    ),
    tokens: loadedWhenCalled<TokensAdmin>({ create: true, renew: true, expire: true, list: true }, async () =>
      (await import('./tokens/delegation-tokens.ts')).tokensAdmin(door),
    ),
    shareGroups: loadedWhenCalled<ShareGroupsAdmin>(
      { offsets: true, alterOffsets: true, deleteOffsets: true },
      async () => (await import('./share-groups/share-groups.ts')).shareGroupsAdmin(door),
    ),
  };
}

function transactionsAdmin(door: AdminDoor): TransactionsAdmin {
  return loadedWhenCalled<TransactionsAdmin>(
    { list: true, describe: true, describeProducers: true, fence: true, abort: true, findHanging: true },
    async () => {
      const [listed, described, producers, fenced, aborted, hanging] = await Promise.all([
        import('./transactions/list-transactions.ts'),
        import('./transactions/describe-transactions.ts'),
        import('./transactions/describe-producers.ts'),
        import('./transactions/fence-producers.ts'),
        import('./transactions/abort-transaction.ts'),
        import('./transactions/find-hanging.ts'),
      ]);
      return {
        list: (options) => listed.listTransactions(door, options),
        describe: described.describeTransactions(door),
        describeProducers: producers.describeProducers(door),
        fence: fenced.fenceProducers(door),
        abort: (transaction, options) => aborted.abortTransaction(door, transaction, options),
        findHanging: (options) => hanging.findHanging(door, options),
      };
    },
  );
}

function reassignmentsAdmin(door: AdminDoor): ReassignmentsAdmin {
  return loadedWhenCalled<ReassignmentsAdmin>({ alter: true, list: true, electLeaders: true }, async () => {
    const [altered, listed, elected] = await Promise.all([
      import('./reassignments/alter-reassignments.ts'),
      import('./reassignments/list-reassignments.ts'),
      import('./reassignments/elect-leaders.ts'),
    ]);
    return {
      alter: altered.alterReassignments(door),
      list: (options) => listed.listReassignments(door, options),
      electLeaders: (type, partitions, options) => elected.electLeaders(door, type, partitions, options),
    };
  });
}

function clusterAdmin(door: AdminDoor): ClusterAdmin {
  return loadedWhenCalled<ClusterAdmin>(
    {
      describe: true,
      features: true,
      updateFeatures: true,
      unregisterBroker: true,
      unregisterController: true,
    },
    async () => {
      const [described, features, quorum] = await Promise.all([
        import('./cluster-info/describe-cluster.ts'),
        import('./cluster-info/features.ts'),
        import('./cluster-info/quorum.ts'),
      ]);
      return {
        describe: (options) => described.describeCluster(door, options),
        features: (options) => features.describeFeatures(door, options),
        updateFeatures: (updates, options) => features.updateFeatures(door, updates, options),
        unregisterBroker: (id, options) => quorum.unregisterBroker(door, id, options),
        unregisterController: (id, options) => quorum.unregisterController(door, id, options),
      };
    },
  );
}
