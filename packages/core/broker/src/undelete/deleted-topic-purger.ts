// Purges deleted topics when their time has passed, and earlier if the disk runs out of space.
//
// Invariant: no timer runs while there is no deleted topic.
import { expiryNow, type Timer } from '@moldau/runtime';
import { isShortOfSpace } from '../api/admin/deleted-topics.ts';
import type { ProcessContext } from '../api/context.ts';
import type { DeletedTopicImage } from '../metadata-image/deleted-topic.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { listExpired, listPurgeable, planPurge } from '../metadata/controller/deleted-topics.ts';

const CHECK_INTERVAL_MS = 10_000;
/** The share of the deleted topics that is purged before the free space is measured again. */
const PURGED_FRACTION = 0.1;

export class DeletedTopicPurger {
  readonly #context: ProcessContext;
  readonly #unsubscribe: readonly (() => void)[];
  #timer: Timer | undefined;
  #state: 'idle' | 'checking' | 'closed' = 'idle';

  constructor(context: ProcessContext) {
    this.#context = context;
    const { metadata, logs } = context;
    const update = (): void => (logs.isDiskFull === true ? void this.#check() : this.#schedule());
    this.#unsubscribe = [metadata.subscribe(update), logs.onPressure(update)];
    update();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  get #hasWork(): boolean {
    const { metadata, logs } = this.#context;
    return this.#state === 'idle' && metadata.image.deletedTopics.size > 0 && logs.readOnly !== true;
  }

  #schedule(): void {
    if (this.#hasWork)
      this.#timer ??= this.#context.clock.setTimer(CHECK_INTERVAL_MS, () => {
        this.#timer = undefined;
        void this.#check();
      });
  }

  async #check(): Promise<void> {
    if (!this.#hasWork) return;
    const { clock, staticConfig, logger } = this.#context;
    this.#state = 'checking';
    try {
      const oldestMs = expiryNow(clock) - staticConfig.deletedTopicRetentionMs;
      const expired = await this.#purge((image) => listExpired(image, oldestMs));
      if (expired.length > 0)
        logger.info({ event: 'topic.purged', topics: expired }, 'purged deleted topics');
      await this.#relieveDisk();
    } catch (err) {
      if (this.#state === 'checking')
        logger.warn({ event: 'topic.purge_failed', err }, 'failed to purge deleted topics, will retry');
    }
    if (this.#state === 'checking') this.#state = 'idle';
    this.#schedule();
  }

  async #relieveDisk(): Promise<void> {
    const { logs, logger } = this.#context;
    // The store leaves its full state only at its next probe, so that state counts once for each check.
    for (let isFull = logs.isDiskFull === true; this.#state === 'checking'; isFull = false) {
      if (!isFull && !(await isShortOfSpace(logs))) return;
      const topics = await this.#purge((image) => {
        const purgeable = listPurgeable(image);
        return purgeable.slice(0, Math.ceil(purgeable.length * PURGED_FRACTION));
      });
      if (topics.length === 0) return;
      logger.warn({ event: 'topic.purged_early', topics }, 'disk is nearly full, purged deleted topics');
    }
  }

  /** Resolves to the names of the purged topics, once their space is free. */
  async #purge(select: (image: MetadataImage) => readonly DeletedTopicImage[]): Promise<string[]> {
    const { metadata, partitions } = this.#context;
    if (select(metadata.image).length === 0) return [];
    const names = await metadata.propose((image) => {
      const topics = select(image);
      return { changes: planPurge(topics), response: topics.map(({ name }) => name) };
    });
    await partitions.whenIdle();
    return names;
  }
}
