// Executes an admin call on many items. It sends one request per broker and retries each item that fails with
// a retriable error.
//
//   items --route--> target per item --group--> one request per target --send--> outcome per item
//     ^                                                                               |
//     +------------- back off, refresh metadata <------ retriable error --------------+
//
// Invariants:
// - Every item ends with exactly one outcome.
// - Nothing is retried after the timeout of the call.
// - A failure that affects all items (client closed, call aborted, API unsupported) ends the call
//   immediately.

import { ErrorCode } from '@moldau/protocol';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { pause } from '../../cluster/pause.ts';
import { backoff } from '../../connection/backoff.ts';
import { KafkaError, brokerError, clientError, type KafkaErrorDetails } from '../../errors/kafka-error.ts';
import { Deadline, type CallOptions } from './call-options.ts';
import type { AdminDoor } from './door.ts';
import { Results, type ItemResult } from './results.ts';

/** The result that a broker returns for one item. */
export type Outcome<Value> = { readonly value: Value } | Refusal;

export interface Refusal {
  readonly errorCode: number;
  readonly message?: string | null;
  /** Overrides the retry policy for this error code. `true` forces a retry and `never` prevents one. */
  readonly again?: boolean | 'never';
}

/** The target for an item, or the error that prevented routing it. */
export type Route = { readonly target: Target } | Refusal;

export interface Job<Item, Value> {
  /** Describes the operation in error messages, for example `deleting topics`. */
  readonly what: string;
  readonly items: readonly Item[];
  /** Returns a route for each item, in order. Called again on each retry. Defaults to any broker. */
  readonly route?: (items: readonly Item[], options: RequestOptions) => Promise<readonly Route[]>;
  /** Sends one request to a target. Returns an outcome for each item, in order. */
  readonly send: (
    target: Target,
    items: readonly Item[],
    options: RequestOptions & { readonly timeout: number },
  ) => Promise<readonly Outcome<Value>[]>;
  /** Called before an item is retried, so that the caller can invalidate a cached coordinator. */
  readonly moved?: (item: Item, errorCode: number) => void;
  /** Returns the details to attach to the error of an item. */
  readonly place?: (item: Item) => Pick<KafkaErrorDetails, 'topic' | 'partition' | 'group' | 'hint'>;
}

/**
 * The errors that an admin call retries. UNKNOWN_TOPIC_OR_PARTITION is excluded, because it usually means
 * that the topic does not exist.
 */
const AGAIN: ReadonlySet<number> = new Set([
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

const METADATA_MOVED: ReadonlySet<number> = new Set([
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
export async function askEach<Item, Value>(
  door: AdminDoor,
  job: Job<Item, Value>,
  call: CallOptions = {},
): Promise<Results<Item, Value>> {
  const { cluster } = door;
  const deadline = new Deadline(cluster.clock, call);
  const outcomes: (Outcome<Value> | KafkaError)[] = Array.from(job.items, () => notAsked(job.what));
  let pending = job.items.map((_, index) => index);
  for (let attempt = 1; pending.length > 0; attempt++) {
    const timeout = Math.min(deadline.left, cluster.requestTimeout);
    await askOnce(job, pending, outcomes, { timeout, signal: call.signal });
    pending = pending.filter((index) => isWorthAnother(outcomes[index]!));
    if (pending.length === 0) break;
    const wait = backoff(cluster.retryBackoff, attempt, cluster.random);
    if (wait >= deadline.left) break;
    await lookAgain(door, job, pending, outcomes);
    await pause(cluster, wait, call.signal, job.what);
  }
  return new Results(job.items.map((item, index) => resultOf(job, item, outcomes[index]!)));
}

/**
 * Like `executeBatch`, but for a single request to `target`.
 *
 * @throws KafkaError
 */
export async function askOne<Value>(
  door: AdminDoor,
  what: string,
  target: Target,
  send: (target: Target, options: RequestOptions & { readonly timeout: number }) => Promise<Outcome<Value>>,
  call: CallOptions = {},
): Promise<Value> {
  const results = await askEach<Target, Value>(
    door,
    {
      what,
      items: [target],
      route: (items) => Promise.resolve(items.map((item) => ({ target: item }))),
      send: async (to, _, options) => [await send(to, options)],
      moved: (item, code) => coordinatorMoved(door, item, code),
    },
    call,
  );
  return results.orThrow()[0]!;
}

function coordinatorMoved(door: AdminDoor, target: Target, errorCode: number): void {
  const moved = errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE;
  if (moved && typeof target === 'object') door.cluster.coordinatorMoved(target.coordinator, target.key);
}

async function askOnce<Item, Value>(
  job: Job<Item, Value>,
  pending: readonly number[],
  outcomes: (Outcome<Value> | KafkaError)[],
  options: RequestOptions & { readonly timeout: number },
): Promise<void> {
  const groups = new Map<string, { target: Target; indexes: number[] }>();
  const failed = (indexes: readonly number[], error: unknown): void => {
    if (!(error instanceof KafkaError) || !isOfTheMoment(error)) throw error;
    for (const index of indexes) outcomes[index] = error;
  };
  try {
    const items = pending.map((index) => job.items[index]!);
    const routes = job.route === undefined ? items.map(() => ANY) : await job.route(items, options);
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
    failed(pending, error);
    return;
  }
  await Promise.all(
    Array.from(groups.values(), async ({ target, indexes }) => {
      try {
        const answers = await job.send(
          target,
          indexes.map((index) => job.items[index]!),
          options,
        );
        for (const [at, index] of indexes.entries()) outcomes[index] = answers[at] ?? NO_ANSWER;
      } catch (error) {
        failed(indexes, error);
      }
    }),
  );
}

const ANY: Route = { target: 'any' };
const NO_ANSWER: Refusal = {
  errorCode: ErrorCode.UNKNOWN_SERVER_ERROR,
  message: 'the response of the broker does not include this item',
};

function notAsked(what: string): KafkaError {
  return clientError('TIMED_OUT', `${what}: timed out before the request was sent`, { retriable: true });
}

/** Whether the error is a temporary failure to reach a broker. */
function isOfTheMoment(error: KafkaError): boolean {
  return error.retriable && error.code !== 'CLOSED' && error.code !== 'ABORTED';
}

function isWorthAnother(outcome: Outcome<unknown> | KafkaError): boolean {
  if (outcome instanceof KafkaError) return true;
  if (!('errorCode' in outcome) || outcome.again === 'never') return false;
  return outcome.again === true || AGAIN.has(outcome.errorCode);
}

async function lookAgain<Item, Value>(
  door: AdminDoor,
  job: Job<Item, Value>,
  pending: readonly number[],
  outcomes: readonly (Outcome<Value> | KafkaError)[],
): Promise<void> {
  let refresh = false;
  for (const index of pending) {
    const outcome = outcomes[index]!;
    if (outcome instanceof KafkaError || !('errorCode' in outcome)) continue;
    job.moved?.(job.items[index]!, outcome.errorCode);
    refresh ||= outcome.again === true || METADATA_MOVED.has(outcome.errorCode);
  }
  if (!refresh) return;
  try {
    await door.cluster.refreshMetadata(job.what);
  } catch (error) {
    if (!(error instanceof KafkaError) || !isOfTheMoment(error)) throw error;
  }
}

function resultOf<Item, Value>(
  job: Job<Item, Value>,
  item: Item,
  outcome: Outcome<Value> | KafkaError,
): ItemResult<Item, Value> {
  if (outcome instanceof KafkaError) return { item, error: outcome };
  if ('value' in outcome) return { item, value: outcome.value };
  return {
    item,
    error: brokerError(outcome.errorCode, {
      message: withoutInsides(outcome.message ?? null),
      ...job.place?.(item),
    }),
  };
}

/**
 * Removes the dump of the internal request object from Kafka's authorization errors, as in `Request
 * Request(processor=1, …) needs DESCRIBE permission.`
 */
function withoutInsides(message: string | null): string | null {
  return message?.replace(/^Request Request\(.*\) (?=needs |is not )/, 'The request ') ?? null;
}
