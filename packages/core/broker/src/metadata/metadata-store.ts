// The interface of a metadata store, and helpers for its implementations. A store makes changes durable and
// then publishes a new image (an immutable snapshot of the metadata), in order.
import type { Logger } from '../instrumentation/logger.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';

/**
 * Called with each new image and the previous one.
 * @param topics the names of the changed topics, so that a listener need not scan all topics
 */
export type MetadataListener = (
  image: MetadataImage,
  previous: MetadataImage,
  topics: ReadonlySet<string>,
) => void;

export interface MetadataStore {
  /** The current image. Everything in it is durable. */
  readonly image: MetadataImage;
  /**
   * Atomically applies the changes that `decide` returns for the latest image. The store makes them durable
   * and then publishes the next image. `decide` must be synchronous. It is called again if another change is
   * committed first.
   * @returns the response from `decide`, after the changes are durable and all subscribers have been called
   * @throws MetadataError if the changes could not be made durable
   */
  propose<Response>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly response: Response;
    },
  ): Promise<Response>;
  /** Calls `listener` after each new image. Returns a function that unsubscribes. */
  subscribe(listener: MetadataListener): () => void;
  close(): Promise<void>;
}

/**
 * Why a metadata operation failed:
 * - `FULL`: the size limit is reached. Removals are still possible.
 * - `UNAVAILABLE`: the change was not confirmed as stored. It may be retried.
 * - `CORRUPT`: the stored metadata is unreadable. The message gives the location, and nothing was changed.
 * - `CLUSTER_ID_MISMATCH`: the stored cluster id is not the configured one.
 * - `CLOSED`: the metadata store is closed.
 */
export type MetadataErrorCode = 'FULL' | 'UNAVAILABLE' | 'CORRUPT' | 'CLUSTER_ID_MISMATCH' | 'CLOSED';

export class MetadataError extends Error {
  override readonly name = 'MetadataError';
  readonly code: MetadataErrorCode;
  constructor(code: MetadataErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

/**
 * Holds the current image and notifies listeners of new ones. Both the local store and the PostgreSQL store
 * use it.
 */
export class ImagePublisher {
  readonly #listeners = new Set<MetadataListener>();
  readonly #onListenerError: (error: unknown) => void;
  #image: MetadataImage;

  /**
   * @param onListenerError called if a listener throws, which leaves that listener's state permanently stale
   */
  constructor(image: MetadataImage, onListenerError: (error: unknown) => void) {
    this.#image = image;
    this.#onListenerError = onListenerError;
  }

  get current(): MetadataImage {
    return this.#image;
  }

  subscribe(listener: MetadataListener): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /**
   * Makes `image` the current image and notifies the listeners.
   * @param topics the names of the changed topics
   */
  publish(image: MetadataImage, topics: ReadonlySet<string>): void {
    const previous = this.#image;
    this.#image = image;
    for (const listener of this.#listeners) {
      try {
        listener(image, previous, topics);
      } catch (error) {
        this.#onListenerError(error);
      }
    }
  }
}

/** Returns the names of the topics that the changes affect. */
export function getChangedTopics(changes: readonly MetadataChange[]): ReadonlySet<string> {
  const topics = new Set<string>();
  for (const change of changes) {
    if (
      change.kind === 'topic-created' ||
      change.kind === 'topic-deleted' ||
      change.kind === 'deleted-topic-removed'
    ) {
      topics.add(change.name);
    } else if (change.kind === 'deleted-topic-added') {
      topics.add(change.topic.name);
    } else if (change.kind === 'partitions-added' || change.kind === 'partition-changed') {
      topics.add(change.topic);
    } else if (change.kind === 'configs-changed' && change.resource === 'topic') {
      topics.add(change.name);
    } else if (change.kind === 'mirrors-changed') {
      for (const [name] of change.topics ?? []) topics.add(name);
    }
  }
  return topics;
}

/**
 * Logs every leadership change that involves one of `brokerIds`, with one line per topic. Returns a function
 * that stops logging.
 */
export function logLeaderChanges(
  metadata: MetadataStore,
  brokerIds: readonly number[],
  logger: Logger,
): () => void {
  return metadata.subscribe((image, previous, topics) => {
    for (const topic of topics) {
      const before = previous.topics.get(topic);
      const after = image.topics.get(topic);
      if (before === undefined || after === undefined || before.id !== after.id) continue;
      const changes = before.partitions.flatMap(({ leader: from }, partition) => {
        const { leader: to, leaderEpoch } = after.partitions[partition]!;
        const isOurs = brokerIds.includes(from) || brokerIds.includes(to);
        return from !== to && isOurs ? [{ partition, from, to, leaderEpoch }] : [];
      });
      if (changes.length > 0)
        logger.info({ event: 'partition.leader_changed', topic, changes }, 'partition leadership changed');
    }
  });
}

/**
 * Reports whether this process still belongs to its cluster. If it does not, another process has become the
 * leader of its partitions and may have appended to them.
 */
export interface MembershipConfirmation {
  /** True if no other process can have evicted this one. */
  readonly isConfirmed: boolean;
  /** Resolves once `isConfirmed` is true, or after a short time. */
  waitForConfirmation(): Promise<void>;
}
