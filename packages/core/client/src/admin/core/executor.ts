// Executes an admin call on many items, such as topics, groups or partitions. It sends one request per target
// broker and retries each item that fails with a retriable error.
//
//   items --route--> target per item --group--> one request per target --send--> outcome per item
//     ^                                                                               |
//     +------------- back off, refresh metadata <------ retriable error --------------+
//
// An item is routed to a partition leader, a group coordinator or a transaction coordinator. A call goes to
// all brokers for data that each broker reports only for itself: groups, transactions and log directories.
//
// Invariants:
// - Every item ends with exactly one outcome.
// - Nothing is retried after the timeout of the call.
// - A failure that affects all items (client closed, call aborted, API unsupported) ends the call
//   immediately.

import { backoff } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import type { CoordinatorType, RequestOptions, Target, TopicInfo } from '../../cluster/cluster.ts';
import { cancellableSleep, withTimeout } from '../../cluster/wait.ts';
import { brokerError, KafkaError, type KafkaErrorDetails } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import type { AdminContext } from './admin-context.ts';
import { type CallOptions, Deadline } from './call-options.ts';
import { type ItemResult, Results } from './results.ts';

/** The result that a broker returns for one item. */
export type Outcome<Value> = { readonly value: Value } | ItemFailure;

interface ItemFailure {
  readonly errorCode: number;
  readonly message?: string | null;
  /** If true, an error in `RETRIABLE_CODES` is not retried. */
  readonly isFinal?: boolean;
}

/** The target for an item, or the error that prevented routing it. */
export type Route = { readonly target: Target } | ItemFailure;

export interface BatchOperation<Item, Value> {
  /** Describes the operation in error messages, for example `deleting topics`. */
  readonly description: string;
  readonly items: readonly Item[];
  /** Returns a route for each item, in order. Called again on each retry. Defaults to any broker. */
  readonly route?: (items: readonly Item[], options: RequestOptions) => Promise<readonly Route[]>;
  /** Sends one request to a target. Returns an outcome for each item, in order. */
  readonly send: (
    target: Target,
    items: readonly Item[],
    options: RequestOptions & { readonly timeout: number },
  ) => Promise<readonly Outcome<Value>[]>;
  /**
   * Called before an item that failed with an error code is retried, so that the operation can invalidate a
   * cached coordinator. It is not called if `route` or `send` threw.
   */
  readonly onRetry?: (item: Item, errorCode: number) => void;
  /**
   * Returns the details to attach to the error of an item. UNKNOWN_TOPIC_OR_PARTITION is retried only if they
   * name a new topic.
   */
  readonly errorDetails?: (item: Item) => Pick<KafkaErrorDetails, 'topic' | 'partition' | 'group' | 'hint'>;
}

/**
 * The errors that an admin call retries. UNKNOWN_TOPIC_OR_PARTITION usually means that the topic does not
 * exist. It is retried only if the topic in `errorDetails` is new, because brokers learn of it with a delay.
 */
const RETRIABLE_CODES: ReadonlySet<number> = new Set([
  ErrorCode.NOT_CONTROLLER,
  ErrorCode.STALE_CONTROLLER_EPOCH,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REPLICA_NOT_AVAILABLE,
  ErrorCode.OFFSET_NOT_AVAILABLE,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.NETWORK_EXCEPTION,
  ErrorCode.CONCURRENT_TRANSACTIONS,
  ErrorCode.UNSTABLE_OFFSET_COMMIT,
  ErrorCode.THROTTLING_QUOTA_EXCEEDED,
]);

const STALE_METADATA_CODES: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.NOT_CONTROLLER,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
]);

/**
 * Executes the operation and returns a result for each item.
 *
 * @throws KafkaError if the entire call fails
 */
export async function executeBatch<Item, Value>(
  context: AdminContext,
  operation: BatchOperation<Item, Value>,
  call: CallOptions = {},
): Promise<Results<Item, Value>> {
  const { cluster } = context;
  const deadline = new Deadline(cluster.clock, call);
  // The first attempt gives every item an outcome, or throws.
  const outcomes: (Outcome<Value> | KafkaError)[] = [];
  const isForNewTopic = (index: number): boolean =>
    isUnknownTopic(outcomes[index]!) &&
    context.isNewTopic(operation.errorDetails?.(operation.items[index]!).topic ?? '');
  let pending = operation.items.map((_, index) => index);
  for (let attempt = 1; pending.length > 0; attempt++) {
    const timeout = Math.min(deadline.remainingMs, cluster.requestTimeout);
    await runAttempt(context, operation, pending, outcomes, { timeout, signal: call.signal });
    pending = pending.filter((index) => shouldRetry(outcomes[index]!) || isForNewTopic(index));
    if (pending.length === 0) break;
    const backoffMs = backoff(cluster.retryBackoff, attempt, cluster.random);
    if (backoffMs >= deadline.remainingMs) break;
    await refreshRouting(context, operation, pending, outcomes);
    await cancellableSleep(cluster, backoffMs, call.signal, operation.description);
  }
  return new Results(operation.items.map((item, index) => toItemResult(operation, item, outcomes[index]!)));
}

/**
 * Like `executeBatch`, but for a single request to `target`.
 *
 * @throws KafkaError
 */
export async function executeOne<Value>(
  context: AdminContext,
  description: string,
  target: Target,
  send: (target: Target, options: RequestOptions & { readonly timeout: number }) => Promise<Outcome<Value>>,
  call: CallOptions = {},
): Promise<Value> {
  const results = await executeBatch<Target, Value>(
    context,
    {
      description,
      items: [target],
      route: (items) => Promise.resolve(items.map((item) => ({ target: item }))),
      send: async (to, _, options) => [await send(to, options)],
      onRetry: (item, code) => invalidateMovedCoordinator(context, item, code),
    },
    call,
  );
  return results.orThrow()[0]!;
}

function invalidateMovedCoordinator(context: AdminContext, target: Target, errorCode: number): void {
  const hasMoved =
    errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE;
  if (hasMoved && typeof target === 'object')
    context.cluster.invalidateCoordinator(target.coordinator, target.key);
}

async function runAttempt<Item, Value>(
  context: AdminContext,
  operation: BatchOperation<Item, Value>,
  pending: readonly number[],
  outcomes: (Outcome<Value> | KafkaError)[],
  options: RequestOptions & { readonly timeout: number },
): Promise<void> {
  const groups = new Map<string, { target: Target; indexes: number[] }>();
  const recordFailure = (indexes: readonly number[], error: unknown): void => {
    if (!(error instanceof KafkaError) || !isTransient(error)) throw error;
    for (const index of indexes) outcomes[index] = error;
  };
  try {
    const items = pending.map((index) => operation.items[index]!);
    const routes =
      operation.route === undefined ? items.map(() => ANY_BROKER) : await operation.route(items, options);
    for (const [at, index] of pending.entries()) {
      const route = routes[at]!;
      if (!('target' in route)) {
        outcomes[index] = route;
        continue;
      }
      const key = JSON.stringify(route.target);
      const group = groups.get(key) ?? { target: route.target, indexes: [] };
      groups.set(key, group);
      group.indexes.push(index);
    }
  } catch (error) {
    recordFailure(pending, error);
    return;
  }
  await Promise.all(
    Array.from(groups.values(), async ({ target, indexes }) => {
      try {
        const responses = await operation.send(
          target,
          indexes.map((index) => operation.items[index]!),
          options,
        );
        for (const [at, index] of indexes.entries()) outcomes[index] = responses[at] ?? MISSING_FROM_RESPONSE;
      } catch (error) {
        recordFailure(indexes, error);
        // A frozen broker keeps its connection open, so nothing else would look for its successor.
        if (typeof target === 'object') context.cluster.invalidateCoordinator(target.coordinator, target.key);
      }
    }),
  );
}

const ANY_BROKER: Route = { target: 'any' };
const MISSING_FROM_RESPONSE: ItemFailure = {
  errorCode: ErrorCode.UNKNOWN_SERVER_ERROR,
  message: 'the response of the broker does not include this item',
};

/** Whether the error is retriable and was not caused by closing the client or aborting the call. */
function isTransient(error: KafkaError): boolean {
  return error.retriable && error.code !== 'CLOSED' && error.code !== 'ABORTED';
}

function shouldRetry(outcome: Outcome<unknown> | KafkaError): boolean {
  if (outcome instanceof KafkaError) return true;
  return 'errorCode' in outcome && outcome.isFinal !== true && RETRIABLE_CODES.has(outcome.errorCode);
}

function isUnknownTopic(outcome: Outcome<unknown> | KafkaError): boolean {
  return 'errorCode' in outcome && outcome.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
}

async function refreshRouting<Item, Value>(
  context: AdminContext,
  operation: BatchOperation<Item, Value>,
  pending: readonly number[],
  outcomes: readonly (Outcome<Value> | KafkaError)[],
): Promise<void> {
  let refresh = false;
  for (const index of pending) {
    const outcome = outcomes[index]!;
    if (outcome instanceof KafkaError || !('errorCode' in outcome)) continue;
    operation.onRetry?.(operation.items[index]!, outcome.errorCode);
    refresh ||= STALE_METADATA_CODES.has(outcome.errorCode);
  }
  if (!refresh) return;
  try {
    await context.cluster.refreshMetadata();
  } catch (error) {
    if (!(error instanceof KafkaError) || !isTransient(error)) throw error;
  }
}

function toItemResult<Item, Value>(
  operation: BatchOperation<Item, Value>,
  item: Item,
  outcome: Outcome<Value> | KafkaError,
): ItemResult<Item, Value> {
  if (outcome instanceof KafkaError) return { item, error: outcome };
  if ('value' in outcome) return { item, value: outcome.value };
  return {
    item,
    error: brokerError(outcome.errorCode, {
      message: stripRequestDump(outcome.message ?? null),
      ...operation.errorDetails?.(item),
    }),
  };
}

/**
 * Removes the dump of the internal request object from Kafka's authorization errors, which look like this:
 *
 *     Request Request(processor=1, …) needs DESCRIBE permission.
 */
function stripRequestDump(message: string | null): string | null {
  return message?.replace(/^Request Request\(.*\) (?=needs |is not )/, 'The request ') ?? null;
}

const KEY_TYPE: Readonly<Record<CoordinatorType, number>> = { group: 0, transaction: 1, share: 2 };

/** The first FindCoordinator version that accepts multiple keys (KIP-699, Kafka 3.0). */
const BATCHED_FIND_COORDINATOR = 4;

/**
 * Routes each item to the leader of its partition. An item fails if its topic is unknown or its partition has
 * no leader.
 */
export function routeToLeaders<Item>(
  context: AdminContext,
  getPartition: (item: Item) => TopicPartition,
): (items: readonly Item[], options: RequestOptions) => Promise<Route[]> {
  return async (items, options) => {
    const names = [...new Set(items.map((item) => getPartition(item).topic))];
    const isBeyondCache = items.map(getPartition).some(({ topic, partition }) => {
      const cached = context.cluster.image.topics.get(topic);
      return cached !== undefined && partition >= cached.partitions.length;
    });
    const topics = await (isBeyondCache ? getCurrentTopicMetadata : getTopicMetadata)(
      context,
      names,
      options,
    );
    return items.map((item) => {
      const { topic, partition } = getPartition(item);
      const found = topics.get(topic)?.partitions[partition];
      if (found === undefined) return { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION };
      return found.leader < 0
        ? { errorCode: ErrorCode.LEADER_NOT_AVAILABLE, message: 'the partition has no leader' }
        : { target: found.leader };
    });
  };
}

/** Returns the metadata of the topics. Unknown topics are omitted. */
export function getTopicMetadata(
  context: AdminContext,
  names: readonly string[],
  options: RequestOptions,
): Promise<ReadonlyMap<string, TopicInfo>> {
  return context.cluster.topics(names, { ...options, allowMissing: true, autoCreate: false });
}

/** Like `getTopicMetadata`, but also finds the partitions that were added after a topic was cached. */
export async function getCurrentTopicMetadata(
  context: AdminContext,
  names: readonly string[],
  options: RequestOptions,
): Promise<ReadonlyMap<string, TopicInfo>> {
  const { cluster } = context;
  const cached = names.filter((name) => cluster.image.topics.has(name));
  if (cached.length > 0) {
    const timeout = options.timeout ?? cluster.requestTimeout;
    await withTimeout(cluster, { signal: options.signal, timeout }, 'Metadata', () =>
      cluster.refreshMetadata(cached),
    );
  }
  return await getTopicMetadata(context, names, options);
}

/**
 * Routes each item to its coordinator. With Kafka 3.0 or later, one FindCoordinator request resolves all
 * keys, so that items with the same coordinator can be batched. For a single item or an older broker, each
 * key is resolved separately through the client's coordinator cache.
 */
export function routeToCoordinators<Item>(
  context: AdminContext,
  coordinator: CoordinatorType,
  getKey: (item: Item) => string,
): (items: readonly Item[], options: RequestOptions) => Promise<readonly Route[]> {
  return async (items, options) => {
    const routeByKey = (item: Item): Route => ({ target: { coordinator, key: getKey(item) } });
    const version = items.length > 1 ? await context.cluster.version('any', findCoordinatorApi, options) : 0;
    if (version === undefined || version < BATCHED_FIND_COORDINATOR) return items.map(routeByKey);
    const keys = [...new Set(items.map(getKey))];
    const { message } = await context.request(
      'any',
      findCoordinatorApi,
      newFindCoordinatorRequest({ keyType: KEY_TYPE[coordinator], coordinatorKeys: keys }),
      { ...options, minVersion: BATCHED_FIND_COORDINATOR },
    );
    const found = new Map(message.coordinators.map((response) => [response.key, response]));
    return items.map((item) => {
      const response = found.get(getKey(item));
      if (response === undefined) return { errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE };
      if (response.errorCode !== 0) return { errorCode: response.errorCode, message: response.errorMessage };
      return context.cluster.image.brokers.has(response.nodeId)
        ? { target: response.nodeId }
        : routeByKey(item);
    });
  };
}

const findCoordinatorApi = { request: findCoordinatorRequest, response: findCoordinatorResponse };

/** Fetches the IDs of the current brokers. */
export async function fetchBrokerIds(
  context: AdminContext,
  description: string,
  call: CallOptions = {},
): Promise<readonly number[]> {
  const ids = await executeOne(
    context,
    description,
    'any',
    async (target, options) => {
      const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
      const response = await context.request(target, metadataApi, message, { ...options, minVersion: 4 });
      return { value: response.message.brokers.map(({ nodeId }) => nodeId) };
    },
    call,
  );
  // Requests are routed with cached metadata, so refresh the cache if it lacks one of these brokers.
  if (ids.some((id) => !context.cluster.image.brokers.has(id))) await context.cluster.refreshMetadata();
  return ids;
}

const metadataApi = { request: metadataRequest, response: metadataResponse };

/**
 * Sends a request to each broker, and returns a result per broker. If a broker stays unreachable until the
 * timeout, its result is an error, and the other results are unaffected.
 */
export async function executeOnBrokers<Value>(
  context: AdminContext,
  description: string,
  brokers: readonly number[],
  send: (broker: number, options: RequestOptions & { readonly timeout: number }) => Promise<Outcome<Value>>,
  call: CallOptions,
): Promise<Results<number, Value>> {
  return executeBatch<number, Value>(
    context,
    {
      description,
      items: brokers,
      route: (batch) => Promise.resolve(batch.map((broker) => ({ target: broker }))),
      send: async (_, batch, options) => Promise.all(batch.map((broker) => send(broker, options))),
    },
    call,
  );
}

/** Returns an `onRetry` callback that invalidates the cached group coordinator after a coordinator error. */
export function createGroupCoordinatorInvalidator(
  context: AdminContext,
): (group: string, errorCode: number) => void {
  return (group, errorCode) => {
    if (errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE) {
      context.cluster.invalidateCoordinator('group', group);
    }
  };
}
