// Caches cluster metadata. It refreshes when a caller needs an unknown topic, when a caller reports stale
// metadata, and after `metadataMaxAge`.
//
//   idle ──refresh()──> in flight ──response──> new image ──(refresh() meanwhile)──> backoff ──> in flight
//                           | failure
//                           v
//                        exponential backoff ──> in flight
//
// The periodic refresh is due `metadataMaxAge` after the last full refresh (a request for all tracked
// topics), or after the last failed refresh that was not retried. Requests for individual topics do not
// postpone it.
//
// Invariants:
// - At most one refresh is in flight.
// - refresh() resolves with the result of a request that was sent after the call. A request that is already
//   in flight may predate the change that the caller saw.
// - A refresh is retried until the client closes, unless the error is permanent (such as failed
//   authentication).
// - A topic is never evicted while a producer or consumer uses it.

import { backoff } from '@moldau/primitives';
import { ErrorCode, isRetriable } from '@moldau/protocol';
import {
  metadataRequest,
  metadataResponse,
  type MetadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
} from '@moldau/protocol/messages/metadata';
import type { Timer } from '@moldau/runtime';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { mergeMetadata, mergeTopic, updateLeader } from './cluster-image.ts';
import type { BrokerInfo, Cluster, ClusterImage, TopicInfo } from './cluster.ts';
import { DisputedLeaders } from './disputed-leaders.ts';
import { cancellableSleep, unreachableError, waitFor, type WaitOptions } from './wait.ts';

const metadataApi = { request: metadataRequest, response: metadataResponse };
/** The first Metadata version that can disable topic auto-creation. */
const METADATA_MIN_VERSION = 4;

export interface MetadataCacheOptions {
  readonly cluster: Pick<Cluster, 'request' | 'clock' | 'random' | 'retryBackoff' | 'requestTimeout'>;
  readonly metadataMaxAge: number;
  readonly metadataIdle: number;
  readonly rebootstrapAfter: number;
  /** Called with each new image. */
  onImage(image: ClusterImage): void;
  /**
   * Called immediately when a Produce or Fetch response names a new leader (a leader hint, KIP-951).
   * `onImage` follows in a microtask.
   */
  onLeaderMoved(image: ClusterImage): void;
  /** Returns the topics that must not be evicted, however long ago they were looked up. */
  usedTopics(): Iterable<string>;
  /** Called when the client should drop the known brokers and use the bootstrap addresses. */
  rebootstrap(): void;
}

interface RefreshWaiter {
  /** Whether the caller is waiting for a request that allows topic auto-creation. */
  readonly create: boolean;
  readonly resolve: (image: ClusterImage) => void;
  readonly reject: (error: unknown) => void;
}

interface TrackedTopic {
  /** Monotonic times of the last use and the last refresh, in ms. */
  usedAt: number;
  refreshedAt: number;
  /** The topic's error code in the last response. */
  errorCode: number;
}

export class MetadataCache {
  readonly #options: MetadataCacheOptions;
  readonly #tracked = new Map<string, TrackedTopic>();
  readonly #disputes: DisputedLeaders;
  #image: ClusterImage;
  #waiters: RefreshWaiter[] = [];
  /**
   * The topics to request next, without auto-creation. If `#fullRefresh` is set, the request also includes
   * all tracked topics.
   */
  #topicsToRefresh = new Set<string>();
  #fullRefresh = false;
  #topicsToCreate = new Set<string>();
  /** Whether the last request allowed auto-creation. */
  #lastWasAutoCreate = false;
  #refreshing = false;
  /** Whether the image contains leader hints that `onImage` has not reported yet. */
  #publishPending = false;
  /**
   * Whether the next request is being delayed because refreshes came in quick succession. It is not set
   * during the backoff after a failure.
   */
  #backingOff = false;
  #timer: Timer | undefined;
  #failures = 0;
  /** The full refreshes in quick succession, and the monotonic time of the last one's response. */
  #rapid = { count: 0, lastAt: -Infinity };
  #refreshedAt = -Infinity;
  /**
   * Monotonic time from which the periodic refresh is scheduled, in ms. This is normally the start of the
   * last full refresh. The first request, and a failed refresh that is not retried, also set it.
   */
  #lastFullRefreshAt = -Infinity;
  #failingSince: number | undefined;
  #lastError: KafkaError | undefined;
  #closed = false;

  constructor(image: ClusterImage, options: MetadataCacheOptions) {
    this.#image = image;
    this.#options = options;
    this.#disputes = new DisputedLeaders(options.cluster.clock);
  }

  get image(): ClusterImage {
    return this.#image;
  }

  /** Monotonic time of the last response, or undefined before the first. */
  get refreshedAt(): number | undefined {
    return this.#refreshedAt === -Infinity ? undefined : this.#refreshedAt;
  }

  /** The error of the last request, or undefined if it succeeded. */
  get lastError(): KafkaError | undefined {
    return this.#lastError;
  }

  /** Marks topics as in use. Returns those that are missing or stale. */
  track(names: readonly string[]): string[] {
    const now = this.#options.cluster.clock.monotonic();
    const stale: string[] = [];
    for (const name of names) {
      let tracked = this.#tracked.get(name);
      if (tracked === undefined) {
        tracked = { usedAt: now, refreshedAt: -Infinity, errorCode: 0 };
        this.#tracked.set(name, tracked);
      }
      tracked.usedAt = now;
      if (!this.#image.topics.has(name) || now - tracked.refreshedAt > this.#options.metadataMaxAge)
        stale.push(name);
    }
    return stale;
  }

  /** Returns the topic's error code from the last response. */
  getErrorCode(name: string): number {
    return this.#tracked.get(name)?.errorCode ?? 0;
  }

  /** Refreshes the given topics (default: all tracked topics) and resolves with the new image. */
  refresh(names?: readonly string[], autoCreate = false): Promise<ClusterImage> {
    if (this.#closed) return Promise.reject(clientError('CLOSED', 'the client is closed'));
    if (names === undefined) this.#fullRefresh = true;
    else for (const name of names) (autoCreate ? this.#topicsToCreate : this.#topicsToRefresh).add(name);
    return new Promise((resolve, reject) => {
      this.#waiters.push({ create: names !== undefined && autoCreate, resolve, reject });
      this.#start();
    });
  }

  /** Fetches all topics of the cluster without caching them. */
  async fetchAll(options: { signal?: AbortSignal | undefined; timeout?: number }): Promise<MetadataResponse> {
    const message = newMetadataRequest({ topics: null, allowAutoTopicCreation: false });
    const response = await this.#options.cluster.request('any', metadataApi, message, {
      ...options,
      minVersion: METADATA_MIN_VERSION,
    });
    const errorCode = response.message.errorCode;
    if (errorCode !== 0) throw brokerError(errorCode);
    this.#apply({ ...response.message, topics: [] }, []);
    return response.message;
  }

  updateLeader(
    topic: string,
    partition: number,
    leader: number,
    leaderEpoch: number,
    endpoint: BrokerInfo | undefined,
  ): void {
    const image = updateLeader(
      this.#image,
      topic,
      partition,
      leader,
      leaderEpoch,
      endpoint,
      this.#publishPending,
    );
    if (image === this.#image) return;
    this.#image = image;
    this.#options.onLeaderMoved(image);
    if (this.#publishPending) return;
    this.#publishPending = true;
    // One response can name thousands of leaders. Notify listeners once for all of these hints, because each
    // listener scans all topics.
    queueMicrotask(() => {
      if (this.#publishPending && !this.#closed) this.#publish(this.#image);
    });
  }

  close(error: KafkaError): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  #start(): void {
    // A refresh of specific topics skips the delay between rapid refreshes, because its callers are blocked
    // until it completes.
    const urgent = this.#topicsToRefresh.size > 0 || this.#topicsToCreate.size > 0;
    if (this.#closed || (this.#refreshing && !(this.#backingOff && urgent))) return;
    this.#refreshing = true;
    this.#timer?.cancel();
    const { clock, random, retryBackoff } = this.#options.cluster;
    // Back off exponentially between refreshes in quick succession.
    const { count, lastAt } = this.#rapid;
    const delay = urgent || count === 0 ? 0 : backoff(retryBackoff, count, random);
    const dueInMs = lastAt + delay - clock.monotonic();
    this.#backingOff = dueInMs > 0 && !urgent;
    if (this.#backingOff) this.#timer = clock.setTimer(dueInMs, () => void this.#runRefresh());
    // Defer to a microtask so that calls in the same tick share one request.
    else queueMicrotask(() => void this.#runRefresh());
  }

  async #runRefresh(): Promise<void> {
    if (this.#closed) return;
    this.#backingOff = false;
    const { clock, random, retryBackoff } = this.#options.cluster;
    // Topics with auto-creation enabled get a separate request, so that other topics are not created by
    // accident. Requests with and without auto-creation alternate, so that neither kind starves.
    const create =
      this.#topicsToCreate.size > 0 &&
      !(this.#lastWasAutoCreate && (this.#topicsToRefresh.size > 0 || this.#fullRefresh));
    this.#lastWasAutoCreate = create;
    const waiters = this.#waiters.filter((waiter) => waiter.create === create);
    this.#waiters = this.#waiters.filter((waiter) => waiter.create !== create);
    const fullRefresh = this.#fullRefresh && !create;
    const names = create ? this.#topicsToCreate : this.#topicsToRefresh;
    if (create) this.#topicsToCreate = new Set();
    else {
      this.#topicsToRefresh = new Set();
      this.#fullRefresh = false;
    }
    if (fullRefresh || this.#lastFullRefreshAt === -Infinity) this.#lastFullRefreshAt = clock.monotonic();
    if (fullRefresh) {
      this.#evictUnused();
      for (const name of this.#tracked.keys()) names.add(name);
    }
    try {
      await this.#fetchMetadata([...names], create);
    } catch (error) {
      this.#failures++;
      if (error instanceof KafkaError) this.#lastError = error;
      const fatal = !(error instanceof KafkaError) || !(error.retriable || error.code === 'TIMED_OUT');
      if (fatal) for (const { reject } of waiters) reject(error);
      else {
        this.#waiters.unshift(...waiters);
        this.#fullRefresh ||= fullRefresh;
        for (const name of names) (create ? this.#topicsToCreate : this.#topicsToRefresh).add(name);
      }
      this.#maybeRebootstrap();
      this.#refreshing = false;
      if (this.#waiters.length > 0 && !this.#closed) {
        this.#refreshing = true;
        this.#timer = clock.setTimer(
          backoff(retryBackoff, this.#failures, random),
          () => void this.#runRefresh(),
        );
      } else if (!this.#closed) {
        // No caller is waiting, and an immediate retry would probably fail too. Schedule the next periodic
        // refresh instead.
        this.#lastFullRefreshAt = clock.monotonic();
        this.#schedulePeriodicRefresh();
      }
      return;
    }
    // If lookups of topics counted, they would delay the refresh that finds a new leader.
    if (fullRefresh) {
      const isRapid = this.#refreshedAt - this.#rapid.lastAt <= retryBackoff.max;
      this.#rapid = { count: isRapid ? this.#rapid.count + 1 : 1, lastAt: this.#refreshedAt };
    }
    this.#failures = 0;
    this.#lastError = undefined;
    this.#refreshing = false;
    for (const { resolve } of waiters) resolve(this.#image);
    if (this.#waiters.length > 0) this.#start();
    else this.#schedulePeriodicRefresh();
  }

  async #fetchMetadata(names: readonly string[], autoCreate: boolean): Promise<void> {
    const { cluster } = this.#options;
    const message = newMetadataRequest({
      topics: names.map((name) => newMetadataRequestTopic({ name })),
      allowAutoTopicCreation: autoCreate,
    });
    const { message: response } = await cluster.request('any', metadataApi, message, {
      minVersion: METADATA_MIN_VERSION,
    });
    if (response.errorCode === ErrorCode.REBOOTSTRAP_REQUIRED) {
      this.#options.rebootstrap();
      throw brokerError(response.errorCode, { retriable: true });
    }
    if (response.errorCode !== 0) throw brokerError(response.errorCode);
    if (response.brokers.length === 0) {
      // A broker that is starting up can return an empty broker list.
      throw clientError('CONNECTION_FAILED', 'the Metadata response lists no brokers yet', {
        retriable: true,
      });
    }
    this.#refreshedAt = cluster.clock.monotonic();
    this.#failingSince = undefined;
    this.#apply(response, names);
  }

  #apply(response: MetadataResponse, names: readonly string[]): void {
    const now = this.#options.cluster.clock.monotonic();
    const { image, errors } = mergeMetadata(
      this.#image,
      response,
      (name) => this.#tracked.has(name),
      this.#disputes,
    );
    for (const name of names) {
      const tracked = this.#tracked.get(name);
      if (tracked === undefined) continue;
      tracked.refreshedAt = now;
      tracked.errorCode = errors.get(name) ?? 0;
    }
    this.#publish(image);
  }

  #publish(image: ClusterImage): void {
    this.#publishPending = false;
    this.#image = image;
    this.#options.onImage(image);
  }

  /** Schedules the next periodic refresh. */
  #schedulePeriodicRefresh(): void {
    const { cluster, metadataMaxAge } = this.#options;
    const dueInMs = this.#lastFullRefreshAt + metadataMaxAge - cluster.clock.monotonic();
    this.#timer?.cancel();
    this.#timer = cluster.clock.setTimer(Math.max(0, dueInMs), () => {
      this.refresh().catch(() => {
        // Ignore the error. The next caller that needs metadata triggers another refresh, and gets an error
        // if that refresh fails too.
      });
    });
  }

  #evictUnused(): void {
    const { cluster, metadataIdle } = this.#options;
    const now = cluster.clock.monotonic();
    for (const name of this.#options.usedTopics()) {
      const tracked = this.#tracked.get(name);
      if (tracked !== undefined) tracked.usedAt = now;
    }
    for (const [name, { usedAt }] of this.#tracked)
      if (now - usedAt > metadataIdle) this.#tracked.delete(name);
  }

  #maybeRebootstrap(): void {
    const now = this.#options.cluster.clock.monotonic();
    this.#failingSince ??= now;
    if (now - this.#failingSince < this.#options.rebootstrapAfter) return;
    this.#failingSince = now;
    this.#options.rebootstrap();
  }
}

export interface TopicLookupOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeout?: number;
  readonly allowMissing?: boolean;
  readonly autoCreate?: boolean;
}

/**
 * Looks up topics in the metadata cache and fetches the missing ones. It retries unknown topics, in case they
 * are still being created.
 */
export class TopicLookup {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'requestTimeout' | 'retryBackoff' | 'closed'>;
  readonly #metadata: MetadataCache;
  /** Returns the connection error if no broker is reachable, otherwise undefined. */
  readonly #unreachable: () => KafkaError | undefined;
  #nameIndex: { readonly image: ClusterImage; readonly byId: ReadonlyMap<string, string> } | undefined;

  constructor(
    cluster: Pick<Cluster, 'clock' | 'random' | 'requestTimeout' | 'retryBackoff' | 'closed'>,
    metadata: MetadataCache,
    unreachable: () => KafkaError | undefined,
  ) {
    this.#unreachable = unreachable;
    this.#cluster = cluster;
    this.#metadata = metadata;
  }

  async topics(
    names: readonly string[],
    { signal, timeout, allowMissing = false, autoCreate = false }: TopicLookupOptions,
  ): Promise<ReadonlyMap<string, TopicInfo>> {
    const { clock, random, requestTimeout, retryBackoff, closed } = this.#cluster;
    const ms = timeout ?? requestTimeout;
    let stale = this.#metadata.track(names);
    const waitOptions: WaitOptions = {
      clock,
      deadline: clock.monotonic() + ms,
      timeoutError: () => this.#timeoutError(stale, ms),
      signal,
      closed,
      operation: 'Metadata',
    };
    for (let attempts = 1; stale.length > 0; attempts++) {
      await waitFor(this.#metadata.refresh(stale, autoCreate), waitOptions);
      stale = stale.filter(
        (name) => !this.#metadata.image.topics.has(name) && this.#shouldRetry(name, allowMissing),
      );
      if (stale.length === 0) break;
      const delay = backoff(retryBackoff, attempts, random);
      await waitFor(cancellableSleep({ clock, closed }, delay, signal, 'Metadata'), waitOptions);
    }
    const { topics } = this.#metadata.image;
    const found = new Map<string, TopicInfo>();
    for (const name of names) {
      const topic = topics.get(name);
      if (topic !== undefined) found.set(name, topic);
    }
    return found;
  }

  async all(options: {
    readonly signal?: AbortSignal | undefined;
    readonly timeout?: number;
  }): Promise<readonly TopicInfo[]> {
    const response = await this.#metadata.fetchAll(options);
    return response.topics
      .filter(({ errorCode, name }) => errorCode === 0 && name !== null)
      .map((topic) => mergeTopic(this.#metadata.image.topics.get(topic.name ?? ''), topic));
  }

  findName(id: Uint8Array): string | undefined {
    const { image } = this.#metadata;
    if (this.#nameIndex?.image !== image) {
      const byId = new Map([...image.topics.values()].map((topic) => [toMapKey(topic.id), topic.name]));
      this.#nameIndex = { image, byId };
    }
    return this.#nameIndex.byId.get(toMapKey(id));
  }

  /**
   * Returns whether to retry a topic that was missing from the last response.
   *
   * @throws KafkaError if the topic has a non-retriable error
   */
  #shouldRetry(name: string, allowMissing: boolean): boolean {
    const code = this.#metadata.getErrorCode(name);
    if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION || code === 0) return !allowMissing;
    if (isRetriable(code)) return true;
    throw brokerError(code, { topic: name });
  }

  #timeoutError(names: readonly string[], ms: number): KafkaError {
    const [topic] = names;
    const code = topic === undefined ? 0 : this.#metadata.getErrorCode(topic);
    if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
      return brokerError(code, {
        topic,
        message: `the topic does not exist and was not created within ${ms} ms`,
        hint: 'Create the topic or check its name.',
      });
    }
    if (code !== 0) return brokerError(code, { topic });
    return unreachableError(ms, this.#unreachable() ?? this.#metadata.lastError, topic);
  }
}

/** Converts a topic id to a Map key. */
function toMapKey(id: Uint8Array): string {
  return Buffer.from(id.buffer, id.byteOffset, id.byteLength).toString('latin1');
}
