// Serves the requests of one query with the caller's own clients. It joins no group and creates no topic.
//
// Invariant: a call rejects with a QueryError, or with the signal's reason once the signal is aborted.

import { type Kafka, KafkaError } from '@moldau/client';
import { StaleStateError } from '@moldau/client/service';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import type { Notice } from '../query.ts';
import { QueryError } from '../query-error.ts';
import { readRegistry } from './read-registry.ts';
import { type OpenArchive, ServedArchives } from './served-archives.ts';
import { readSinkStarts } from './sink-starts.ts';
import { TopicSnapshot } from './topic-snapshot.ts';
import type {
  ArchiveRequest,
  FollowedHistories,
  StoredHistory,
  FetchedBatches,
  OffsetRange,
  TopicExtent,
  TopicSource,
} from './topic-source.ts';

interface KafkaSourceOptions {
  /** Its `requestTimeout` limits the retries of each call. */
  readonly kafka: Kafka;
  /** Default: no schema is found. */
  readonly registry?: RegistryClient | undefined;
  /** Default: no archive can be read. */
  readonly openArchive?: OpenArchive | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called with the size of the batches of each fetch. The fetch waits for the result. */
  readonly onBytes?: ((bytes: number) => void | Promise<void>) | undefined;
}

const TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/;

export class KafkaSource implements TopicSource {
  readonly #options: KafkaSourceOptions;
  readonly #signal: AbortSignal;
  readonly #snapshots = new Map<string, Promise<TopicSnapshot>>();
  readonly #notices: Notice[] = [];
  readonly #archives: ServedArchives;

  constructor(options: KafkaSourceOptions) {
    this.#options = options;
    this.#signal = options.signal ?? options.kafka.cluster.closed;
    this.#archives = new ServedArchives({ open: options.openArchive, onBytes: options.onBytes });
  }

  async listTopics(): Promise<readonly string[]> {
    const topics = await this.#translate(this.#options.kafka.cluster.allTopics({ signal: this.#signal }));
    return topics.map(({ name }) => name).toSorted();
  }

  describeTopic(topic: string): Promise<TopicExtent> {
    return this.#withSnapshot(topic, ({ ranges }) => ({ ranges }));
  }

  findOffsets(topic: string, timeMs: number): Promise<readonly number[]> {
    return this.#withSnapshot(topic, (snapshot) => snapshot.findOffsets(timeMs));
  }

  retainsSince(topic: string, timeMs: number): Promise<boolean> {
    return this.#withSnapshot(topic, (snapshot) => snapshot.retainsSince(timeMs));
  }

  async fetch(topic: string, ranges: readonly OffsetRange[]): Promise<readonly FetchedBatches[]> {
    const fetched = await this.#withSnapshot(topic, (snapshot) => snapshot.fetch(ranges));
    await this.#options.onBytes?.(fetched.reduce((sum, { batches }) => sum + batches.length, 0));
    return fetched;
  }

  followHistories(topic: string, stored: readonly StoredHistory[]): Promise<FollowedHistories> {
    return this.#withSnapshot(topic, (snapshot) => snapshot.followHistories(stored));
  }

  findSinkStarts(topic: string): Promise<ReadonlyMap<number, number>> {
    return this.#translate(readSinkStarts(this.#options.kafka, topic, this.#signal), topic);
  }

  readRegistry(path: string): Promise<string | undefined> {
    return this.#translate(readRegistry(this.#options.registry, path));
  }

  readArchive(topic: string, request: ArchiveRequest, directory?: string): Promise<unknown> {
    if (!TOPIC_NAME.test(topic)) return Promise.reject(topicNotFound(topic));
    return this.#translate(this.#archives.serve(topic, request, directory));
  }

  /** Returns a notice for each reason why committed records could not be fetched. */
  notices(): readonly Notice[] {
    return this.#notices;
  }

  async #withSnapshot<T>(topic: string, use: (snapshot: TopicSnapshot) => T | Promise<T>): Promise<T> {
    if (!TOPIC_NAME.test(topic)) throw topicNotFound(topic);
    let snapshot = this.#snapshots.get(topic);
    if (snapshot === undefined) {
      snapshot = TopicSnapshot.open(topic, {
        kafka: this.#options.kafka,
        signal: this.#signal,
        onMissingRecords: (message) => this.#notices.push({ kind: 'missing-records', topic, message }),
      });
      this.#snapshots.set(topic, snapshot);
      snapshot.catch(() => this.#snapshots.delete(topic));
    }
    return await this.#translate(snapshot.then(use), topic);
  }

  async #translate<T>(work: Promise<T>, topic = ''): Promise<T> {
    try {
      return await work;
    } catch (error) {
      this.#signal.throwIfAborted();
      throw error instanceof KafkaError || error instanceof RegistryError
        ? toQueryError(error, topic)
        : error;
    }
  }
}

function toQueryError(cause: KafkaError | RegistryError, topic: string): QueryError {
  if (cause instanceof StaleStateError) {
    const change = cause.code === 'TOPIC_DELETED' ? 'deleted' : 'truncated';
    const message = `The topic "${topic}" was ${change} during the query. Run the query again.`;
    return new QueryError('CLUSTER_UNAVAILABLE', message, { cause });
  }
  switch (cause.code) {
    case 'UNKNOWN_TOPIC_OR_PARTITION':
      return topicNotFound(topic);
    case 'TOPIC_AUTHORIZATION_FAILED':
      return new QueryError('ACCESS_DENIED', `You need READ on the topic "${topic}".`, { cause });
    case 'ACCESS_DENIED':
    case 'SASL_AUTHENTICATION_FAILED':
      return new QueryError('ACCESS_DENIED', cause.message, { cause });
    default:
      return new QueryError('CLUSTER_UNAVAILABLE', cause.message, { cause });
  }
}

function topicNotFound(topic: string): QueryError {
  return new QueryError(
    'TABLE_NOT_FOUND',
    `The topic "${topic}" does not exist. "show tables" lists the topics.`,
  );
}
