import type { MetadataImage, TopicImage } from '../../image/image.ts';
import type { TopicCatalog } from './commit-partitions.ts';
import { topicHash } from './consumer/topic-hash.ts';

/** Implements TopicCatalog on top of the metadata image. */
export class ImageTopicCatalog implements TopicCatalog {
  readonly #image: () => MetadataImage;
  /** Keyed by identity, because any change to a topic creates a new TopicImage. */
  #hashes = new WeakMap<TopicImage, bigint>();
  #brokers: MetadataImage['brokers'] | undefined;
  #topics: MetadataImage['topics'] | undefined;
  #version: object = {};
  #names: MetadataImage['topicNamesById'] | undefined;
  #namesVersion = 0;

  /** @param image returns the current metadata image */
  constructor(image: () => MetadataImage) {
    this.#image = image;
  }

  topic(name: string): { readonly id: string; readonly partitions: number } | undefined {
    const topic = this.#image().topics.get(name);
    return topic === undefined ? undefined : { id: topic.id, partitions: topic.partitions.length };
  }

  topicName(id: string): string | undefined {
    return this.#image().topicNamesById.get(id);
  }

  names(): Iterable<string> {
    return this.#image().topics.keys();
  }

  get namesVersion(): number {
    const { topicNamesById, version } = this.#image();
    if (topicNamesById !== this.#names) this.#namesVersion = version;
    this.#names = topicNamesById;
    return this.#namesVersion;
  }

  get imageVersion(): number {
    return this.#image().version;
  }

  get version(): object {
    this.#refresh();
    return this.#version;
  }

  hash(name: string): bigint | undefined {
    this.#refresh();
    const { topics, brokers } = this.#image();
    const topic = topics.get(name);
    if (topic === undefined) return undefined;
    const cached = this.#hashes.get(topic);
    if (cached !== undefined) return cached;
    const racks = topic.partitions.map(({ replicas }) =>
      replicas.map((id) => brokers.get(id)?.rack).filter((rack) => typeof rack === 'string'),
    );
    const hash = topicHash({ name, id: topic.id, racks });
    this.#hashes.set(topic, hash);
    return hash;
  }

  #refresh(): void {
    const { topics, brokers } = this.#image();
    if (topics === this.#topics && brokers === this.#brokers) return;
    // Broker racks are part of every topic hash.
    if (brokers !== this.#brokers) this.#hashes = new WeakMap();
    this.#topics = topics;
    this.#brokers = brokers;
    this.#version = {};
  }
}
