// Looks up topics in the metadata cache. Missing topics are fetched, with retries while they may still be
// being created.

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { backoff } from '../connection/backoff.ts';
import { brokerError, type KafkaError } from '../errors/kafka-error.ts';
import { mergeTopic } from './cluster-image.ts';
import type { Cluster, ClusterImage, TopicInfo } from './cluster.ts';
import type { MetadataCache } from './metadata-keeper.ts';
import { unreachableError, waitFor, type WaitOptions } from './patience.ts';
import { cancellableSleep } from './pause.ts';

export interface TopicLookupOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeout?: number;
  readonly allowMissing?: boolean;
  readonly autoCreate?: boolean;
}

export class TopicLookup {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'requestTimeout' | 'retryBackoff' | 'closed'>;
  readonly #metadata: MetadataCache;
  /** Returns the connection error if no broker is reachable. */
  readonly #unreachable: () => KafkaError | undefined;
  #names: { readonly image: ClusterImage; readonly byId: ReadonlyMap<string, string> } | undefined;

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
      await waitFor(cancellableSleep({ clock }, delay, undefined, 'Metadata'), waitOptions);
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
    if (this.#names?.image !== image) {
      const byId = new Map([...image.topics.values()].map((topic) => [toMapKey(topic.id), topic.name]));
      this.#names = { image, byId };
    }
    return this.#names.byId.get(toMapKey(id));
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
