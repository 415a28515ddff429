// Fault injection for the test broker: it can reject requests, delay responses or drop connections.
//
//   request --> [ disconnect after: 'request' ] --> [ reject ] --> handler
//           --> [ delay ] --> [ disconnect after: 'response' ] --> response
//
// A fault applies to the next `times` matching requests. If several faults match, the oldest applies.
// Requests between brokers are never affected.
//
// Invariant: requests on one connection are handled in order, even if some responses are delayed.
import { BadRequest } from '@moldau/broker/server/dispatch.ts';
import type { InterceptedRequest, RequestInterceptor } from '@moldau/broker/server/request-interceptor.ts';
import { ApiKey, type ApiName } from '@moldau/protocol';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Clock } from '@moldau/runtime';
import { isRefusable, refusedAnswer, type RefusableApi } from './refused-answer.ts';
import { topicsOfRequest } from './topics-of-request.ts';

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

export interface Refusal extends FaultMatch {
  readonly api: RefusableApi;
  readonly error: ErrorName;
}

export interface Delay extends FaultMatch {
  /** The response delay, in ms of the broker's clock. The request itself is handled immediately. */
  readonly ms: number;
}

export interface Cut extends FaultMatch {
  /**
   * `request` disconnects before the request is handled. `response` handles it and drops the response.
   * Default: `request`.
   */
  readonly after?: 'request' | 'response';
}

/** A handle to an injected fault. */
export interface Fault {
  /** The number of requests affected so far. */
  readonly met: number;
  /** Deactivates the fault. */
  clear(): void;
}

type Effect =
  | { readonly kind: 'refuse'; readonly api: RefusableApi; readonly errorCode: number }
  | { readonly kind: 'delay'; readonly ms: number }
  | { readonly kind: 'cut'; readonly after: 'request' | 'response' };

class OrderedFault implements Fault {
  readonly match: FaultMatch;
  readonly effect: Effect;
  met = 0;
  #left: number;

  constructor(match: FaultMatch, effect: Effect) {
    const { times = 1, api } = match;
    if (!(times >= 1)) throw new RangeError(`times must be at least 1, but is ${times}`);
    if (api !== undefined && !Object.hasOwn(ApiKey, api))
      throw new TypeError(`unknown Kafka API ${api}`);
    this.match = match;
    this.effect = effect;
    this.#left = times;
  }

  get spent(): boolean {
    return this.#left <= 0;
  }

  meet(): void {
    this.met += 1;
    this.#left -= 1;
  }

  clear(): void {
    this.#left = 0;
  }
}

/** The parts of the broker that fault injection needs. */
export interface FaultyBroker {
  readonly clock: Pick<Clock, 'setTimer'>;
  topicName(id: Uint8Array): string | undefined;
}

export class Faults {
  readonly #broker: FaultyBroker;
  #ordered: OrderedFault[] = [];

  constructor(broker: FaultyBroker) {
    this.#broker = broker;
  }

  /**
   * Responds to matching requests with an error for every item, without handling them. A Produce request with
   * acks=0 gets no response.
   *
   *     broker.faults.reject({ api: 'Produce', error: 'NOT_LEADER_OR_FOLLOWER', times: 3 });
   *
   * @throws TypeError if the API cannot be rejected or the error name is unknown
   */
  refuse(refusal: Refusal): Fault {
    if (!isRefusable(refusal.api)) throw new TypeError(`faults.reject() does not support the API ${String(refusal.api)}`);
    const errorCode = ErrorCode[refusal.error];
    if (errorCode === undefined) throw new TypeError(`unknown Kafka error ${refusal.error}`);
    return this.#order(refusal, { kind: 'refuse', api: refusal.api, errorCode });
  }

  /**
   * Delays matching responses. Later responses on the same connection also wait, because responses are sent
   * in order.
   * @throws RangeError if `ms` is negative
   */
  delay(delay: Delay): Fault {
    if (!(delay.ms >= 0)) throw new RangeError(`the delay must not be negative, but is ${delay.ms} ms`);
    return this.#order(delay, { kind: 'delay', ms: delay.ms });
  }

  /** Closes the connection of a matching request, either before handling it or instead of responding. */
  cut(cut: Cut = {}): Fault {
    return this.#order(cut, { kind: 'cut', after: cut.after ?? 'request' });
  }

  /** Removes all faults. */
  clear(): void {
    for (const fault of this.#ordered) fault.clear();
    this.#ordered = [];
  }

  /** The broker calls this for each request. */
  readonly interceptor: RequestInterceptor = (request, handle) => {
    if (this.#ordered.length === 0 || request.fromBroker) return handle();
    const effect = this.#next(request);
    if (effect === undefined) return handle();
    if (effect.kind === 'refuse') return refusedAnswer(effect.api, effect.errorCode, request.message);
    if (effect.kind === 'delay') return this.#late(handle(), effect.ms);
    if (effect.after === 'request') throw broken();
    return handledAndLost(handle());
  };

  #order(match: FaultMatch, effect: Effect): Fault {
    const fault = new OrderedFault(match, effect);
    this.#ordered.push(fault);
    return fault;
  }

  #next(request: InterceptedRequest): Effect | undefined {
    const fault = this.#ordered.find((one) => !one.spent && this.#matches(one.match, request));
    if (fault === undefined) return undefined;
    fault.meet();
    if (fault.spent) this.#ordered = this.#ordered.filter((one) => !one.spent);
    return fault.effect;
  }

  #matches({ api, topic, clientId, broker }: FaultMatch, request: InterceptedRequest): boolean {
    if (api !== undefined && ApiKey[api] !== request.apiKey) return false;
    if (clientId !== undefined && clientId !== request.clientId) return false;
    if (broker !== undefined && broker !== request.brokerId) return false;
    return (
      topic === undefined || topicsOfRequest(request.message, (id) => this.#broker.topicName(id)).has(topic)
    );
  }

  async #late(answer: unknown, ms: number): Promise<unknown> {
    const waited = new Promise<void>((resolve) => void this.#broker.clock.setTimer(ms, resolve));
    const response = await answer;
    await waited;
    return response;
  }
}

async function handledAndLost(answer: unknown): Promise<never> {
  await answer;
  throw broken();
}

/** Throwing this error closes the connection. */
const broken = (): Error => new BadRequest('connection closed by an injected fault');
