// Fault injection for the test broker: it can reject requests, delay responses or drop connections.
//
//   request --> [ disconnect after: 'request' ] --> [ reject ] --> handler
//           --> [ delay ] --> [ disconnect after: 'response' ] --> response
//
// A fault applies to the next `times` matching requests. If several faults match, the oldest applies.
// Requests between brokers are never affected.
//
// Invariant: requests on one connection are handled in order, even if some responses are delayed.
import { type InterceptedRequest, InvalidRequestError, type RequestInterceptor } from '@moldau/broker';
import { checkOptions, MoldauError, sleep } from '@moldau/primitives';
import { ApiKey, type ApiName, ErrorCode, uuidEquals, ZERO_UUID } from '@moldau/protocol';
import { createErrorResponse, isRejectable, type RejectableApi } from '@moldau/protocol/error-responses';
import type { Clock } from '@moldau/runtime';

/** The request fields that contain topics, directly or nested. */
const TOPIC_LIST_FIELDS = ['topicData', 'topics', 'topicNames', 'groups', 'transactions'] as const;

const MATCH_RULES = { api: true, topic: true, clientId: true, broker: true, times: true } as const;

/** The name of a Kafka protocol error code. */
export type ErrorName = Exclude<keyof typeof ErrorCode, 'NONE'>;

/** Selects the requests that a fault applies to. Omitted fields match everything. */
export interface FaultMatch {
  /** The Kafka API name: `Produce`, `Fetch`, `OffsetCommit`, … */
  readonly api?: ApiName;
  /** Matches requests that include this topic. */
  readonly topic?: string;
  /** Matches requests with this client id. */
  readonly clientId?: string;
  /** Matches requests sent to the broker with this id. */
  readonly broker?: number;
  /**
   * The number of requests to affect. Use Infinity for all requests until the fault is cleared. Default: 1.
   */
  readonly times?: number;
}

export interface RejectFault extends FaultMatch {
  readonly api: RejectableApi;
  readonly error: ErrorName;
}

export interface DelayFault extends FaultMatch {
  /** The response delay, in ms of the broker's clock. The request itself is handled immediately. */
  readonly duration: number;
}

export interface DisconnectFault extends FaultMatch {
  /**
   * When to disconnect. `request` disconnects before the request is handled. `response` handles the request
   * and disconnects instead of responding. Default: `request`.
   */
  readonly after?: 'request' | 'response';
}

/** A handle to an injected fault. */
export interface Fault {
  /** The number of requests affected so far. */
  readonly hits: number;
  /** Deactivates the fault. */
  clear(): void;
}

type Effect =
  | { readonly kind: 'reject'; readonly api: RejectableApi; readonly errorCode: number }
  | { readonly kind: 'delay'; readonly ms: number }
  | { readonly kind: 'disconnect'; readonly after: 'request' | 'response' };

/** The parts of the broker that fault injection needs. */
export interface FaultTarget {
  readonly clock: Pick<Clock, 'setTimer'>;
  topicName(id: Uint8Array): string | undefined;
}

export class Faults {
  readonly #broker: FaultTarget;
  #active: ActiveFault[] = [];

  constructor(broker: FaultTarget) {
    this.#broker = broker;
  }

  /**
   * Responds to matching requests with an error for every item, without handling them. A Produce request with
   * acks=0 gets no response.
   *
   *     broker.faults.reject({ api: 'Produce', error: 'NOT_LEADER_OR_FOLLOWER', times: 3 });
   *
   * @throws MoldauError INVALID_ARGUMENT if the API cannot be rejected or the error name is unknown
   */
  reject(options: RejectFault): Fault {
    checkOptions('faults.reject()', options, { ...MATCH_RULES, error: true });
    if (!isRejectable(options.api))
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `faults.reject() does not support the API ${String(options.api)}`,
      );
    const errorCode = ErrorCode[options.error];
    if (errorCode === undefined)
      throw new MoldauError('INVALID_ARGUMENT', `unknown Kafka error ${options.error}`);
    return this.#add(options, { kind: 'reject', api: options.api, errorCode });
  }

  /**
   * Delays matching responses. Later responses on the same connection also wait, because responses are sent
   * in order.
   * @throws MoldauError INVALID_ARGUMENT if `duration` is negative
   */
  delay(delay: DelayFault): Fault {
    checkOptions('faults.delay()', delay, { ...MATCH_RULES, duration: 'duration' });
    if (delay.duration === undefined)
      throw new MoldauError('INVALID_ARGUMENT', 'faults.delay() needs a `duration`');
    return this.#add(delay, { kind: 'delay', ms: delay.duration });
  }

  /** Closes the connection of a matching request, either before handling it or instead of responding. */
  disconnect(disconnect: DisconnectFault = {}): Fault {
    checkOptions('faults.disconnect()', disconnect, { ...MATCH_RULES, after: true });
    return this.#add(disconnect, { kind: 'disconnect', after: disconnect.after ?? 'request' });
  }

  /** Removes all faults. */
  clear(): void {
    for (const fault of this.#active) fault.clear();
    this.#active = [];
  }

  /**
   * Applies the active faults. The broker calls this interceptor for each request. It is not public, because
   * its type would expose all of the broker's types.
   *
   * @internal
   */
  readonly interceptor: RequestInterceptor = (request, handle) => {
    if (this.#active.length === 0 || request.fromBroker) return handle();
    const effect = this.#takeEffect(request);
    if (effect === undefined) return handle();
    if (effect.kind === 'reject') return createErrorResponse(effect.api, effect.errorCode, request.message);
    if (effect.kind === 'delay') return this.#delayResponse(handle(), effect.ms);
    if (effect.after === 'request') throw disconnectError();
    return dropResponse(handle());
  };

  #add(match: FaultMatch, effect: Effect): Fault {
    const fault = new ActiveFault(match, effect);
    this.#active.push(fault);
    return fault;
  }

  #takeEffect(request: InterceptedRequest): Effect | undefined {
    const fault = this.#active.find(
      (candidate) => !candidate.exhausted && this.#matches(candidate.match, request),
    );
    if (fault === undefined) return undefined;
    fault.recordHit();
    if (fault.exhausted) this.#active = this.#active.filter((candidate) => !candidate.exhausted);
    return fault.effect;
  }

  #matches({ api, topic, clientId, broker }: FaultMatch, request: InterceptedRequest): boolean {
    if (api !== undefined && ApiKey[api] !== request.apiKey) return false;
    if (clientId !== undefined && clientId !== request.clientId) return false;
    if (broker !== undefined && broker !== request.brokerId) return false;
    return (
      topic === undefined || getRequestTopics(request.message, (id) => this.#broker.topicName(id)).has(topic)
    );
  }

  async #delayResponse(pending: unknown, ms: number): Promise<unknown> {
    const delayElapsed = sleep(this.#broker.clock, ms);
    const response = await pending;
    await delayElapsed;
    return response;
  }
}

/**
 * Returns the topic names in a request of any API, for comparison with a fault's `topic`.
 *
 * @param findTopicName returns the name for a topic id, or undefined if the id is unknown
 */
function getRequestTopics(
  message: unknown,
  findTopicName: (id: Uint8Array) => string | undefined,
): ReadonlySet<string> {
  const names = new Set<string>();
  collectTopics(message, findTopicName, names);
  return names;
}

function collectTopics(
  message: unknown,
  findTopicName: (id: Uint8Array) => string | undefined,
  names: Set<string>,
): void {
  if (typeof message !== 'object' || message === null) return;
  for (const fieldName of TOPIC_LIST_FIELDS) {
    const entries = (message as Record<string, unknown>)[fieldName];
    if (!Array.isArray(entries)) continue;
    for (const entry of entries as unknown[]) {
      if (typeof entry === 'string') {
        if (fieldName !== 'groups') names.add(entry);
        continue;
      }
      if (fieldName === 'groups' || fieldName === 'transactions') collectTopics(entry, findTopicName, names);
      else addTopic(entry as TopicEntry, findTopicName, names);
    }
  }
}

interface TopicEntry {
  readonly name?: string | null;
  readonly topic?: string;
  readonly topicId?: Uint8Array;
}

function addTopic(
  { name, topic, topicId }: TopicEntry,
  findTopicName: (id: Uint8Array) => string | undefined,
  names: Set<string>,
): void {
  const explicitName = name ?? topic ?? '';
  const resolvedName =
    explicitName !== '' || topicId === undefined || uuidEquals(topicId, ZERO_UUID)
      ? explicitName
      : findTopicName(topicId);
  if (resolvedName !== undefined && resolvedName !== '') names.add(resolvedName);
}

class ActiveFault implements Fault {
  readonly match: FaultMatch;
  readonly effect: Effect;
  hits = 0;
  #remaining: number;

  constructor(match: FaultMatch, effect: Effect) {
    const { times = 1, api } = match;
    if (!(times >= 1)) throw new MoldauError('INVALID_ARGUMENT', `times must be at least 1, but is ${times}`);
    if (api !== undefined && !Object.hasOwn(ApiKey, api))
      throw new MoldauError('INVALID_ARGUMENT', `unknown Kafka API ${api}`);
    this.match = match;
    this.effect = effect;
    this.#remaining = times;
  }

  get exhausted(): boolean {
    return this.#remaining <= 0;
  }

  recordHit(): void {
    this.hits += 1;
    this.#remaining -= 1;
  }

  clear(): void {
    this.#remaining = 0;
  }
}

async function dropResponse(pending: unknown): Promise<never> {
  await pending;
  throw disconnectError();
}

/** Creates an error that, when thrown, makes the broker close the connection. */
const disconnectError = (): Error => new InvalidRequestError('connection closed by an injected fault');
