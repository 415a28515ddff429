// Holds the current image and notifies listeners of new ones. Every metadata store uses it, whatever its
// storage.
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import type { MetadataListener } from './metadata-store.ts';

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

  /** @param topics the names of the changed topics */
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
    if (change.kind === 'topic-created' || change.kind === 'topic-deleted') {
      topics.add(change.name);
    } else if (change.kind === 'partitions-added' || change.kind === 'partition-changed') {
      topics.add(change.topic);
    } else if (change.kind === 'configs-changed' && change.resource === 'topic') {
      topics.add(change.name);
    }
  }
  return topics;
}
