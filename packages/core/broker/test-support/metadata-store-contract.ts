// The contract tests that every MetadataStore implementation must pass.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { MetadataChange } from '../src/metadata-image/change.ts';
import type { MetadataImage } from '../src/metadata-image/image.ts';
import { MetadataError, type MetadataStore } from '../src/metadata/metadata-store.ts';

interface Limits {
  readonly snapshotAfterBytes?: number;
  readonly maxBytes?: number;
}

export const topicCreated = (name: string, partitions = 1): MetadataChange => ({
  kind: 'topic-created',
  name,
  id: `id-of-${name}`,
  internal: false,
  partitions: Array.from({ length: partitions }, () => ({
    leader: 0,
    leaderEpoch: 0,
    replicas: [0],
    isr: [0],
  })),
  configs: { 'retention.ms': '1' },
});

export const createTopic = (store: MetadataStore, name: string, partitions?: number): Promise<string> =>
  store.propose(() => ({ changes: [topicCreated(name, partitions)], response: name }));

/** Creates the topic unless it exists, as CreateTopics does. */
export const createTopicOnce = (store: MetadataStore, name: string): Promise<string> =>
  store.propose((image) =>
    image.topics.has(name)
      ? { changes: [], response: 'exists' }
      : { changes: [topicCreated(name)], response: 'created' },
  );

export const topicNames = (store: MetadataStore): string[] => [...store.image.topics.keys()];

/**
 * @param createStorage creates empty storage and returns a function that opens a store on it, any number of
 *   times
 */
export function describeMetadataStore(
  name: string,
  createStorage: () => Promise<(limits?: Limits) => Promise<MetadataStore>>,
  options: { readonly skip?: string | false } = {},
): void {
  describe(name, options, () => {
    it('starts empty and recovers its changes after a restart', async () => {
      const open = await createStorage();
      const store = await open();
      assert.equal(store.image.version, 0);
      await store.propose(() => ({
        changes: [{ kind: 'cluster-created', clusterId: 'c' }],
        response: undefined,
      }));
      assert.equal(await createTopic(store, 'a', 3), 'a');
      await store.propose(() => ({
        changes: [{ kind: 'producer-ids-allocated', next: 1000 }],
        response: undefined,
      }));
      const { image } = store;
      await store.close();
      const again = await open();
      assert.deepEqual(again.image, image);
      assert.equal(again.image.version, 3);
    });

    it('each proposal sees the effects of earlier ones, even in the same commit', async () => {
      const store = await (await createStorage())();
      assert.deepEqual(await Promise.all(['a', 'a', 'b'].map((name) => createTopicOnce(store, name))), [
        'created',
        'exists',
        'created',
      ]);
      assert.equal(store.image.version, 2);
    });

    it('commits concurrent proposals together and notifies subscribers once', async () => {
      const store = await (await createStorage())();
      const published: [number, number][] = [];
      store.subscribe((image, previous) => published.push([previous.version, image.version]));
      await Promise.all(['a', 'b', 'c'].map((name) => createTopic(store, name)));
      assert.deepEqual(published, [[0, 3]]);
    });

    it('notifies subscribers before the proposal resolves', async () => {
      const store = await (await createStorage())();
      let seen: MetadataImage | undefined;
      const unsubscribe = store.subscribe((image) => (seen = image));
      await createTopic(store, 'a');
      assert.equal(seen, store.image);
      unsubscribe();
      await createTopic(store, 'b');
      assert.notEqual(seen, store.image);
    });

    it('fails only the proposal that throws or contains an invalid change', async () => {
      const store = await (await createStorage())();
      const [thrown, invalid, valid] = await Promise.allSettled([
        store.propose(() => {
          throw new Error('no');
        }),
        store.propose(() => ({ changes: [topicCreated('x'), topicCreated('x')], response: 'x' })),
        createTopic(store, 'a'),
      ]);
      assert.deepEqual([thrown.status, invalid.status, valid.status], ['rejected', 'rejected', 'fulfilled']);
      assert.deepEqual(topicNames(store), ['a']);
    });

    it('rejects additions when full, still accepts deletions, and recovers once there is space', async () => {
      const open = await createStorage();
      const store = await open({ snapshotAfterBytes: 500, maxBytes: 5_000 });
      const isFull = (error: unknown): boolean => error instanceof MetadataError && error.code === 'FULL';
      await assert.rejects(createTopic(store, 'x'.repeat(5_000)), isFull);
      await assert.rejects(async () => {
        for (let index = 0; index < 100; index += 1) await createTopic(store, `topic-${index}`);
      }, isFull);
      const stored = topicNames(store);
      assert.ok(stored.length > 20, `${stored.length} topics`);
      for (const name of stored)
        await store.propose(() => ({
          changes: [{ kind: 'topic-deleted', name, id: `id-of-${name}` }],
          response: undefined,
        }));
      assert.equal(await createTopic(store, 'again'), 'again');
      await store.close();
      assert.deepEqual(topicNames(await open()), ['again']);
    });

    it('stores a proposal with more changes than a function call can take as arguments', async () => {
      const store = await (await createStorage())();
      const changes = Array.from({ length: 200_000 }, (_, index): MetadataChange => ({
        kind: 'producer-ids-allocated',
        next: index + 1,
      }));
      assert.equal(await store.propose(() => ({ changes, response: 'stored' })), 'stored');
    });

    it('completes pending proposals on close and rejects later ones', async () => {
      const store = await (await createStorage())();
      const last = createTopic(store, 'a');
      await store.close();
      assert.equal(await last, 'a');
      await assert.rejects(
        createTopic(store, 'b'),
        (error) => error instanceof MetadataError && error.code === 'CLOSED',
      );
    });
  });
}
