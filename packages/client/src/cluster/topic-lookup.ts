// Looks up topics in the metadata cache. Missing topics are fetched, with retries while they may still be
// being created.

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { backoff } from '../connection/backoff.ts';
import { brokerError, type KafkaError } from '../errors/kafka-error.ts';
import { mergeTopic } from './cluster-image.ts';
import type { Cluster, ClusterImage, TopicInfo } from './cluster.ts';
import type { MetadataKeeper } from './metadata-keeper.ts';
import { notReached, waitFor, type Patience } from './patience.ts';
import { pause } from './pause.ts';

export interface TopicLookupOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeout?: number;
  readonly allowMissing?: boolean;
  readonly autoCreate?: boolean;
}

export class TopicLookup {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'requestTimeout' | 'retryBackoff' | 'closed'>;
  readonly #metadata: MetadataKeeper;
  /** Returns the connection error if no broker is reachable. */
  readonly #unreachable: () => KafkaError | undefined;
  #names: { readonly image: ClusterImage; readonly byId: ReadonlyMap<string, string> } | undefined;

  constructor(
    cluster: Pick<Cluster, 'clock' | 'random' | 'requestTimeout' | 'retryBackoff' | 'closed'>,
    metadata: MetadataKeeper,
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
    let stale = this.#metadata.use(names);
    const patience: Patience = {
      clock,
      deadline: clock.monotonic() + ms,
      late: () => this.#late(stale, ms),
      signal,
      closed,
      what: 'Metadata',
    };
    for (let tries = 1; stale.length > 0; tries++) {
      await waitFor(this.#metadata.refresh(stale, autoCreate), patience);
      stale = stale.filter(
        (name) => !this.#metadata.image.topics.has(name) && this.#mayComeAbout(name, allowMissing),
      );
      if (stale.length === 0) break;
      const delay = backoff(retryBackoff, tries, random);
      await waitFor(pause({ clock }, delay, undefined, 'Metadata'), patience);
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
    const answer = await this.#metadata.all(options);
    return answer.topics
      .filter(({ errorCode, name }) => errorCode === 0 && name !== null)
      .map((topic) => mergeTopic(this.#metadata.image.topics.get(topic.name ?? ''), topic));
  }

  nameOf(id: Uint8Array): string | undefined {
    const { image } = this.#metadata;
    if (this.#names?.image !== image) {
      const byId = new Map([...image.topics.values()].map((topic) => [keyOf(topic.id), topic.name]));
      this.#names = { image, byId };
    }
    return this.#names.byId.get(keyOf(id));
  }

  /**
   * Returns whether to retry a topic that was missing from the last response.
   *
   * @throws KafkaError if the topic has a non-retriable error
   */
  #mayComeAbout(name: string, allowMissing: boolean): boolean {
    const code = this.#metadata.errorOf(name);
    if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION || code === 0) return !allowMissing;
    if (isRetriable(code)) return true;
    throw brokerError(code, { topic: name });
  }

  #late(names: readonly string[], ms: number): KafkaError {
    const [topic] = names;
    const code = topic === undefined ? 0 : this.#metadata.errorOf(topic);
    if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
      return brokerError(code, {
        topic,
        message: `the topic does not exist and was not created within ${ms} ms`,
        hint: 'Create the topic or check its name.',
      });
    }
    if (code !== 0) return brokerError(code, { topic });
    return notReached(ms, this.#unreachable() ?? this.#metadata.lastError, topic);
  }
}

/** Converts a topic id to a Map key. */
function keyOf(id: Uint8Array): string {
  return Buffer.from(id.buffer, id.byteOffset, id.byteLength).toString('latin1');
}
