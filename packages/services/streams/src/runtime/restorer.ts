// Applies changelogs to stores: for tasks that are being restored, and continuously for standbys. It shares
// the instance's loop with the running tasks, a few batches at a time.
//
// Invariants:
// - A store is restored only from committed records.
// - A store is emptied if its position is no longer in the changelog. It is then restored from the beginning.

import { type ConsumerRecord, nullable, string } from '@moldau/client';
import { InternalLimit, partitionKey } from '@moldau/primitives';
import { HEADER_KEY } from '@moldau/store-format/changelog';
import { applyChangelogRecord } from '../state/changelog.ts';
import type { Store } from '../state/store.ts';
import type { Environment } from './environment.ts';
import { Feed } from './feed.ts';

/** One partition of a store, and its changelog. */
export interface Replica {
  readonly store: Store;
  readonly topic: string;
  readonly topicId: string | undefined;
  readonly partition: number;
}

/** Returns false for a key whose record is not applied. */
type KeyFilter = (key: string) => boolean;

type Goal =
  | { readonly kind: 'standby' }
  | {
      readonly kind: 'restoration';
      /** The store needs every record before this offset. */
      readonly end: number;
      readonly onRestored: () => void;
      readonly shouldApply: KeyFilter | undefined;
    };

interface Followed extends Replica {
  readonly goal: Goal;
}

type RawRecord = ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;

const BATCHES_PER_TURN = new InternalLimit('streams.restored-batches', 4, [1]);
const TEXT = nullable(string());

export class Restorer {
  readonly #env: Environment;
  readonly #followed = new Map<string, Followed>();
  #feed: Feed<RawRecord> | undefined;

  constructor(env: Environment) {
    this.#env = env;
  }

  /** Undefined while no changelog is being read. */
  get feed(): Feed<RawRecord> | undefined {
    return this.#followed.size === 0 ? undefined : this.#feed;
  }

  /** Keeps a standby's store up to date. */
  follow(replica: Replica): void {
    this.#add({ ...replica, goal: { kind: 'standby' } });
  }

  /** Resolves when the store has every record before `end`. Never settles if the restorer is closed first. */
  restore(replica: Replica, end: number, shouldApply?: KeyFilter): Promise<void> {
    return new Promise((onRestored) =>
      this.#add({ ...replica, goal: { kind: 'restoration', end, onRestored, shouldApply } }),
    );
  }

  /** Returns the number of offsets that the store lacks, as far as it is known. */
  lagOf(replica: Replica): number {
    const followed = this.#followed.get(partitionKey(replica));
    if (followed === undefined) return 0;
    const { goal } = followed;
    if (goal.kind === 'restoration') return Math.max(0, goal.end - positionOf(replica));
    return this.#feed!.consumer.lagOf(replica)?.lag ?? 0;
  }

  /** Applies some records. Returns whether there were any. */
  turn(): boolean {
    const { feed } = this;
    if (feed === undefined) return false;
    const hasWorked = feed.pull(BATCHES_PER_TURN.value);
    for (const [key, replica] of this.#followed) {
      const position = feed.consumer.position(replica);
      if (position === undefined) continue;
      setPosition(replica, position);
      const { goal } = replica;
      if (goal.kind === 'standby' || position < goal.end) continue;
      this.#followed.delete(key);
      this.#assign();
      goal.onRestored();
    }
    return hasWorked;
  }

  close(): void {
    this.#followed.clear();
    void this.#feed?.consumer.close().catch(() => {});
  }

  #add(replica: Followed): void {
    if (replica.store.position.topicId !== replica.topicId) eraseStore(replica);
    this.#feed ??= this.#createFeed();
    this.#followed.set(partitionKey(replica), replica);
    this.#assign();
    if (positionOf(replica) > 0) this.#feed.consumer.seek(replica, positionOf(replica));
    this.#env.wake();
  }

  #assign(): void {
    this.#feed!.consumer.assign(
      [...this.#followed.values()].map(({ topic, partition }) => ({ topic, partition })),
    );
  }

  #createFeed(): Feed<RawRecord> {
    const consumer = this.#env.kafka.consumer<string>({
      assign: [],
      from: 'earliest',
      // A new restoration must wait for the fetch that is in flight.
      fetch: { maxWait: 200 },
      onOffsetReset: (place) => {
        eraseStore(this.#followed.get(partitionKey(place))!);
        consumer.seek(place, 'earliest');
      },
    });
    return new Feed(consumer, ({ partition, records, nextOffset }) => {
      const replica = this.#followed.get(partitionKey(partition));
      if (replica === undefined) return;
      const shouldApply = replica.goal.kind === 'restoration' ? replica.goal.shouldApply : undefined;
      let headerOffset: number | undefined;
      for (const record of records) {
        const key = TEXT.deserialize(record.key) ?? '';
        if (key === HEADER_KEY) headerOffset = record.offset;
        if (shouldApply?.(key) !== false)
          applyChangelogRecord(replica.store, key, TEXT.deserialize(record.value));
      }
      setPosition(replica, nextOffset, headerOffset);
      this.#env.counters.restored += records.length;
      consumer.source.done(partition, nextOffset);
    });
  }
}

/** Returns the next offset of the changelog that the store needs. */
export const positionOf = ({ store, partition }: Replica): number => store.position.offsets[partition] ?? 0;

export function setPosition(
  replica: Replica,
  offset: number,
  headerOffset = replica.store.position.headerOffset,
): void {
  const { store, topicId, partition } = replica;
  if (offset !== positionOf(replica) || topicId !== store.position.topicId)
    store.position = { topicId, offsets: { [partition]: offset }, headerOffset };
}

/** Empties the store, so that it is restored from the beginning of its changelog. */
export function eraseStore(replica: Replica): void {
  replica.store.clear();
  setPosition(replica, 0);
}
