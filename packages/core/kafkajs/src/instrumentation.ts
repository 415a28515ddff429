// KafkaJS instrumentation events, delivered synchronously to listeners.
//
// Request events are derived from the client's diagnostics channel. The channel is process-wide, so these
// events cover all clients in the process that have the same client id.
//
// Invariants:
// - An error from a listener is logged and has no other effect.
// - An event without listeners is not created.

import { KafkaError } from '@moldau/client';
import { requestChannel, type RequestContext } from '@moldau/client/diagnostics';
import { KafkaJSNonRetriableError } from './errors.ts';
import type { Logger } from './logger.ts';

export interface InstrumentationEvent<T> {
  id: string;
  type: string;
  timestamp: number;
  payload: T;
}

export type RemoveInstrumentationEventListener<_T> = () => void;

export type ValueOf<T> = T[keyof T];

// oxlint-disable-next-line typescript/no-explicit-any -- kafkajs's own type of a listener for any event.
type Listener = (event: InstrumentationEvent<any>) => unknown;

let lastId = 0;

export class Instrumentation {
  readonly #names: ReadonlySet<string>;
  readonly #validNamesText: string;
  readonly #logger: Logger;
  readonly #listeners = new Map<string, Set<Listener>>();
  /** Called when an event gets its first listener or loses its last one. */
  onListenersChanged: (name: string, listening: boolean) => void = () => {};

  constructor(names: Readonly<Record<string, string>>, ownerName: string, logger: Logger) {
    this.#names = new Set(Object.values(names));
    this.#validNamesText = Object.keys(names)
      .map((key) => `${ownerName}.events.${key}`)
      .join(', ');
    this.#logger = logger;
  }

  /** @throws KafkaJSNonRetriableError if the event name is unknown */
  on(name: string, listener: Listener): () => void {
    if (!this.#names.has(name))
      throw new KafkaJSNonRetriableError(`Event name should be one of ${this.#validNamesText}`);
    let listeners = this.#listeners.get(name);
    if (listeners === undefined) this.#listeners.set(name, (listeners = new Set()));
    // Wrap the listener, so that registering the same function twice creates two registrations.
    const registration: Listener = (event) => listener(event);
    listeners.add(registration);
    if (listeners.size === 1) this.onListenersChanged(name, true);
    return () => {
      if (listeners.delete(registration) && listeners.size === 0) this.onListenersChanged(name, false);
    };
  }

  /** Whether the event has at least one listener. */
  has(name: string): boolean {
    return (this.#listeners.get(name)?.size ?? 0) > 0;
  }

  emit(name: string, payload: unknown): void {
    const listeners = this.#listeners.get(name);
    if (listeners === undefined || listeners.size === 0) return;
    const event = { id: lastId++, type: name, timestamp: Date.now(), payload };
    for (const listener of listeners) void this.#call(listener, event as never, name);
  }

  async #call(listener: Listener, event: InstrumentationEvent<unknown>, eventName: string): Promise<void> {
    try {
      await listener(event);
    } catch (error) {
      const { message, stack } = error as Error;
      this.#logger.error(`Failed to execute listener: ${message}`, { eventName, stack });
    }
  }
}

export type RequestEvent = InstrumentationEvent<{
  apiKey: number;
  apiName: string;
  apiVersion: number;
  broker: string;
  clientId: string;
  correlationId: number;
  createdAt: number;
  duration: number;
  pendingDuration: number;
  sentAt: number;
  size: number;
}>;
export type RequestTimeoutEvent = InstrumentationEvent<{
  apiKey: number;
  apiName: string;
  apiVersion: number;
  broker: string;
  clientId: string;
  correlationId: number;
  createdAt: number;
  pendingDuration: number;
  sentAt: number;
}>;
export type RequestQueueSizeEvent = InstrumentationEvent<{
  broker: string;
  clientId: string;
  queueSize: number;
}>;

/** A request that has completed, failed or timed out. */
export interface CompletedRequest {
  readonly context: RequestContext;
  /** When the request was sent, as a Unix timestamp in ms. */
  readonly sentAt: number;
  readonly timedOut: boolean;
  readonly failed: boolean;
}

/** Reports the start and end of each request with this client id, until the returned function is called. */
function watchRequests(
  clientId: string,
  onEnd: (request: CompletedRequest) => void,
  onStart: (context: RequestContext) => void = () => {},
): () => void {
  const sent = new WeakMap<RequestContext, number>();
  const subscribers = {
    start(context: RequestContext): void {
      if (context.clientId !== clientId) return;
      sent.set(context, Date.now());
      onStart(context);
    },
    asyncEnd(context: RequestContext): void {
      const sentAt = sent.get(context);
      if (sentAt === undefined) return;
      const { error } = context;
      const timedOut = error instanceof KafkaError && error.code === 'TIMED_OUT';
      onEnd({ context, sentAt, timedOut, failed: error !== undefined });
    },
  };
  requestChannel.subscribe(subscribers);
  return () => {
    requestChannel.unsubscribe(subscribers);
  };
}

function toRequestPayload({ context, sentAt }: CompletedRequest): RequestEvent['payload'] {
  return {
    ...toTimeoutPayload(context, sentAt),
    duration: Date.now() - sentAt,
    size: context.responseBytes ?? 0,
  };
}

function toTimeoutPayload(context: RequestContext, sentAt: number): RequestTimeoutEvent['payload'] {
  return {
    apiKey: API_KEYS[context.api] ?? -1,
    apiName: context.api,
    apiVersion: context.version,
    broker: `${context.host}:${context.port}`,
    clientId: context.clientId,
    correlationId: context.correlationId,
    createdAt: sentAt,
    pendingDuration: 0,
    sentAt,
  };
}

/** The API keys that KafkaJS supports. */
const API_KEYS: Readonly<Record<string, number>> = {
  Produce: 0,
  Fetch: 1,
  ListOffsets: 2,
  Metadata: 3,
  OffsetCommit: 8,
  OffsetFetch: 9,
  FindCoordinator: 10,
  JoinGroup: 11,
  Heartbeat: 12,
  LeaveGroup: 13,
  SyncGroup: 14,
  DescribeGroups: 15,
  ListGroups: 16,
  SaslHandshake: 17,
  ApiVersions: 18,
  CreateTopics: 19,
  DeleteTopics: 20,
  DeleteRecords: 21,
  InitProducerId: 22,
  AddPartitionsToTxn: 24,
  AddOffsetsToTxn: 25,
  EndTxn: 26,
  TxnOffsetCommit: 28,
  DescribeAcls: 29,
  CreateAcls: 30,
  DeleteAcls: 31,
  DescribeConfigs: 32,
  AlterConfigs: 33,
  SaslAuthenticate: 36,
  CreatePartitions: 37,
  DeleteGroups: 42,
  IncrementalAlterConfigs: 44,
  AlterPartitionReassignments: 45,
  ListPartitionReassignments: 46,
};

/** The names of the request events of a producer, consumer or admin. */
export interface NetworkEventNames {
  readonly REQUEST: string;
  readonly REQUEST_TIMEOUT: string;
}

/**
 * Emits request events. Subscribes to the diagnostics channel only between `start()` and `stop()`, and only
 * while one of the events has a listener.
 */
export class NetworkEvents {
  readonly #instrumentation: Instrumentation;
  readonly #names: NetworkEventNames;
  readonly #clientId: string;
  readonly #eventNames: ReadonlySet<string>;
  readonly #onEnd: (request: CompletedRequest) => void;
  readonly #onStart: ((context: RequestContext) => void) | undefined;
  #started = false;
  #unsubscribe: (() => void) | undefined;

  /**
   * @param customEvents the names of additional events, and the callbacks that emit them when a request
   *   starts or ends
   */
  constructor(
    instrumentation: Instrumentation,
    names: NetworkEventNames,
    clientId: string,
    customEvents: {
      readonly names: readonly string[];
      readonly onEnd: (request: CompletedRequest) => void;
      readonly onStart: (context: RequestContext) => void;
    } = { names: [], onEnd: () => {}, onStart: () => {} },
  ) {
    this.#instrumentation = instrumentation;
    this.#names = names;
    this.#clientId = clientId;
    this.#eventNames = new Set([...customEvents.names, names.REQUEST, names.REQUEST_TIMEOUT]);
    this.#onEnd = customEvents.onEnd;
    this.#onStart = customEvents.onStart;
    instrumentation.onListenersChanged = () => this.#updateSubscription();
  }

  start(): void {
    this.#started = true;
    this.#updateSubscription();
  }

  stop(): void {
    this.#started = false;
    this.#updateSubscription();
  }

  #updateSubscription(): void {
    const shouldSubscribe =
      this.#started && [...this.#eventNames].some((name) => this.#instrumentation.has(name));
    if (shouldSubscribe) {
      this.#unsubscribe ??= watchRequests(
        this.#clientId,
        (request) => this.#onRequest(request),
        this.#onStart,
      );
    } else {
      this.#unsubscribe?.();
      this.#unsubscribe = undefined;
    }
  }

  #onRequest(request: CompletedRequest): void {
    if (request.timedOut)
      this.#instrumentation.emit(
        this.#names.REQUEST_TIMEOUT,
        toTimeoutPayload(request.context, request.sentAt),
      );
    else if (!request.failed) this.#instrumentation.emit(this.#names.REQUEST, toRequestPayload(request));
    this.#onEnd(request);
  }
}
