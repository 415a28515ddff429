// Caches cluster metadata. It refreshes when a caller needs an unknown topic, when a caller reports stale
// metadata, and after `metadataMaxAge`.
//
//   idle ──refresh()──> in flight ──response──> new image ──(refresh() meanwhile)──> backoff ──> in flight
//                           | failure
//                           v
//                        exponential backoff ──> in flight
//
// `metadataMaxAge` is measured from the last full refresh or permanent failure. Requests for individual
// topics do not reset it.
//
// Invariants:
// - At most one refresh is in flight.
// - A caller gets an image that was requested after its call. The request already in flight may predate the
//   change that the caller saw.
// - A refresh is retried until the client closes, unless the error is permanent (such as failed
//   authentication).

import { ErrorCode } from '@moldau/protocol';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
  type MetadataResponse,
} from '@moldau/protocol/generated/metadata.ts';
import type { Timer } from '@moldau/runtime';

import { backoff } from '../connection/backoff.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { mergeMetadata, moveLeader } from './cluster-image.ts';
import type { BrokerInfo, Cluster, ClusterImage } from './cluster.ts';

const API = { request: metadataRequest, response: metadataResponse };
/** The first Metadata version that can disable topic auto-creation. */
const MIN_VERSION = 4;

export interface MetadataKeeperOptions {
  readonly cluster: Pick<Cluster, 'request' | 'clock' | 'random' | 'retryBackoff' | 'requestTimeout'>;
  readonly metadataMaxAge: number;
  readonly metadataIdle: number;
  readonly rebootstrapAfter: number;
  /** Called with each new image. */
  onImage(image: ClusterImage): void;
  /** Called immediately for a leader hint. `onImage` follows at the end of the tick. */
  onLeaderMoved(image: ClusterImage): void;
  /** Called when the client should drop the known brokers and use the bootstrap addresses. */
  rebootstrap(): void;
}

interface Waiting {
  /** Whether the caller waits for a request that allows auto-creation. */
  readonly create: boolean;
  readonly resolve: (image: ClusterImage) => void;
  readonly reject: (error: unknown) => void;
}

interface Wanted {
  /** Monotonic times of the last use and the last refresh, in ms. */
  usedAt: number;
  answeredAt: number;
  /** The topic's error code in the last response. */
  errorCode: number;
}

export class MetadataKeeper {
  readonly #options: MetadataKeeperOptions;
  readonly #wanted = new Map<string, Wanted>();
  #image: ClusterImage;
  #waiting: Waiting[] = [];
  /** Topics for the next request. `#fullRefresh` adds all tracked topics. */
  #names = new Set<string>();
  #everything = false;
  #create = new Set<string>();
  /** Whether the last request allowed auto-creation. */
  #createdLast = false;
  #asking = false;
  /** Whether leader hints from this tick still have to be published. */
  #moving = false;
  /** Whether the next request is waiting for its backoff timer. */
  #pausing = false;
  #timer: Timer | undefined;
  #failures = 0;
  #quick = 0;
  #answeredAt = -Infinity;
  /** Monotonic time of the last full refresh. */
  #allAskedAt = -Infinity;
  #silentSince: number | undefined;
  #lastError: KafkaError | undefined;
  #closed = false;

  constructor(image: ClusterImage, options: MetadataKeeperOptions) {
    this.#image = image;
    this.#options = options;
  }

  get image(): ClusterImage {
    return this.#image;
  }

  /** Monotonic time of the last response, or undefined before the first. */
  get answeredAt(): number | undefined {
    return this.#answeredAt === -Infinity ? undefined : this.#answeredAt;
  }

  /** The error of the last request, or undefined if it succeeded. */
  get lastError(): KafkaError | undefined {
    return this.#lastError;
  }

  /** Marks topics as in use. Returns those that are missing or stale. */
  use(names: readonly string[]): string[] {
    const now = this.#options.cluster.clock.monotonic();
    const stale: string[] = [];
    for (const name of names) {
      let wanted = this.#wanted.get(name);
      if (wanted === undefined) {
        wanted = { usedAt: now, answeredAt: -Infinity, errorCode: 0 };
        this.#wanted.set(name, wanted);
      }
      wanted.usedAt = now;
      if (!this.#image.topics.has(name) || now - wanted.answeredAt > this.#options.metadataMaxAge)
        stale.push(name);
    }
    return stale;
  }

  /** Returns the topic's error code from the last response. */
  errorOf(name: string): number {
    return this.#wanted.get(name)?.errorCode ?? 0;
  }

  /** Refreshes the given topics (default: all tracked topics) and resolves with the new image. */
  refresh(names?: readonly string[], autoCreate = false): Promise<ClusterImage> {
    if (this.#closed) return Promise.reject(clientError('CLOSED', 'the client is closed'));
    if (names === undefined) this.#everything = true;
    else for (const name of names) (autoCreate ? this.#create : this.#names).add(name);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ create: names !== undefined && autoCreate, resolve, reject });
      this.#start();
    });
  }

  /** Fetches all topics of the cluster without caching them. */
  async all(options: { signal?: AbortSignal | undefined; timeout?: number }): Promise<MetadataResponse> {
    const message = newMetadataRequest({ topics: null, allowAutoTopicCreation: false });
    const answer = await this.#options.cluster.request('any', API, message, {
      ...options,
      minVersion: MIN_VERSION,
    });
    const failure = answer.message.errorCode;
    if (failure !== 0) throw brokerError(failure);
    this.#apply({ ...answer.message, topics: [] }, []);
    return answer.message;
  }

  leaderMoved(
    topic: string,
    partition: number,
    leader: number,
    leaderEpoch: number,
    endpoint: BrokerInfo | undefined,
  ): void {
    const image = moveLeader(this.#image, topic, partition, leader, leaderEpoch, endpoint, this.#moving);
    if (image === this.#image) return;
    this.#image = image;
    this.#options.onLeaderMoved(image);
    if (this.#moving) return;
    this.#moving = true;
    // One response may name thousands of leaders. Notify listeners once, because each of them scans all
    // topics.
    queueMicrotask(() => {
      if (this.#moving && !this.#closed) this.#publish(this.#image);
    });
  }

  close(error: KafkaError): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  #start(): void {
    // Callers are blocked on unknown topics, so those skip the backoff.
    const urgent = this.#names.size > 0 || this.#create.size > 0;
    if (this.#closed || (this.#asking && !(this.#pausing && urgent))) return;
    this.#asking = true;
    this.#timer?.cancel();
    const { clock, random, retryBackoff } = this.#options.cluster;
    // Back off exponentially between refreshes in quick succession.
    const pause = urgent || this.#quick === 0 ? 0 : backoff(retryBackoff, this.#quick, random);
    const due = this.#answeredAt + pause - clock.monotonic();
    this.#pausing = due > 0 && !urgent;
    if (this.#pausing) this.#timer = clock.setTimer(due, () => void this.#ask());
    // Defer to a microtask so that calls in the same tick share one request.
    else queueMicrotask(() => void this.#ask());
  }

  async #ask(): Promise<void> {
    if (this.#closed) return;
    this.#pausing = false;
    const { clock, random, retryBackoff } = this.#options.cluster;
    // Topics with auto-creation get a separate request, so that other topics are not created by accident. The
    // two kinds alternate, so neither starves.
    const create =
      this.#create.size > 0 && !(this.#createdLast && (this.#names.size > 0 || this.#everything));
    this.#createdLast = create;
    const waiting = this.#waiting.filter((one) => one.create === create);
    this.#waiting = this.#waiting.filter((one) => one.create !== create);
    const everything = this.#everything && !create;
    const names = create ? this.#create : this.#names;
    if (create) this.#create = new Set();
    else {
      this.#names = new Set();
      this.#everything = false;
    }
    if (everything || this.#allAskedAt === -Infinity) this.#allAskedAt = clock.monotonic();
    if (everything) {
      this.#forgetUnused();
      for (const name of this.#wanted.keys()) names.add(name);
    }
    try {
      await this.#exchange([...names], create);
    } catch (error) {
      this.#failures++;
      if (error instanceof KafkaError) this.#lastError = error;
      const fatal = !(error instanceof KafkaError) || !(error.retriable || error.code === 'TIMED_OUT');
      if (fatal) for (const { reject } of waiting) reject(error);
      else {
        this.#waiting.unshift(...waiting);
        this.#everything ||= everything;
        for (const name of names) (create ? this.#create : this.#names).add(name);
      }
      this.#considerRebootstrap();
      this.#asking = false;
      if (this.#waiting.length > 0 && !this.#closed) {
        this.#asking = true;
        this.#timer = clock.setTimer(backoff(retryBackoff, this.#failures, random), () => void this.#ask());
      } else if (!this.#closed) {
        // No caller is waiting and an immediate retry would fail too. Keep the periodic refresh going.
        this.#allAskedAt = clock.monotonic();
        this.#schedule();
      }
      return;
    }
    this.#failures = 0;
    this.#lastError = undefined;
    this.#asking = false;
    for (const { resolve } of waiting) resolve(this.#image);
    if (this.#waiting.length > 0) this.#start();
    else this.#schedule();
  }

  async #exchange(names: readonly string[], autoCreate: boolean): Promise<void> {
    const { cluster } = this.#options;
    const message = newMetadataRequest({
      topics: names.map((name) => newMetadataRequestTopic({ name })),
      allowAutoTopicCreation: autoCreate,
    });
    const { message: answer } = await cluster.request('any', API, message, { minVersion: MIN_VERSION });
    if (answer.errorCode === ErrorCode.REBOOTSTRAP_REQUIRED) {
      this.#options.rebootstrap();
      throw brokerError(answer.errorCode, { retriable: true });
    }
    if (answer.errorCode !== 0) throw brokerError(answer.errorCode);
    if (answer.brokers.length === 0) {
      // A broker that is starting up may return an empty broker list.
      throw clientError('CONNECTION_FAILED', 'the Metadata response lists no brokers yet', { retriable: true });
    }
    const now = cluster.clock.monotonic();
    this.#quick = now - this.#answeredAt > cluster.retryBackoff.max ? 1 : this.#quick + 1;
    this.#answeredAt = now;
    this.#silentSince = undefined;
    this.#apply(answer, names);
  }

  #apply(answer: MetadataResponse, names: readonly string[]): void {
    const now = this.#options.cluster.clock.monotonic();
    const { image, errors } = mergeMetadata(this.#image, answer, (name) => this.#wanted.has(name));
    for (const name of names) {
      const wanted = this.#wanted.get(name);
      if (wanted === undefined) continue;
      wanted.answeredAt = now;
      wanted.errorCode = errors.get(name) ?? 0;
    }
    this.#publish(image);
  }

  #publish(image: ClusterImage): void {
    this.#moving = false;
    this.#image = image;
    this.#options.onImage(image);
  }

  /** Schedules the next periodic refresh. */
  #schedule(): void {
    const { cluster, metadataMaxAge } = this.#options;
    const due = this.#allAskedAt + metadataMaxAge - cluster.clock.monotonic();
    this.#timer?.cancel();
    this.#timer = cluster.clock.setTimer(Math.max(0, due), () => {
      this.refresh().catch(() => {
        // The next caller that needs metadata gets its own error.
      });
    });
  }

  #forgetUnused(): void {
    const { cluster, metadataIdle } = this.#options;
    const now = cluster.clock.monotonic();
    for (const [name, { usedAt }] of this.#wanted) if (now - usedAt > metadataIdle) this.#wanted.delete(name);
  }

  #considerRebootstrap(): void {
    const now = this.#options.cluster.clock.monotonic();
    this.#silentSince ??= now;
    if (now - this.#silentSince < this.#options.rebootstrapAfter) return;
    this.#silentSince = now;
    this.#options.rebootstrap();
  }
}
