import assert from 'node:assert/strict';
import { test } from 'node:test';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataStore } from '../metadata-store.ts';
import { PRODUCER_ID_BLOCK_SIZE, ProducerIdManager } from './producer-ids.ts';

function createStore() {
  const store = {
    image: emptyImage(),
    isDown: false,
    async propose(decide: Parameters<MetadataStore['propose']>[0]) {
      if (store.isDown) throw new Error('the disk is full');
      const { changes, response } = decide(store.image);
      store.image = applyChanges(store.image, changes);
      return response;
    },
  };
  return { store, createManager: () => new ProducerIdManager(store as unknown as MetadataStore) };
}

async function allocate(manager: ProducerIdManager): Promise<number | undefined> {
  await manager.reserve();
  return manager.tryAllocate();
}

test("a broker that has used up its block does not continue in another broker's block", async () => {
  const { createManager } = createStore();
  const [first, second] = [createManager(), createManager()];
  const ids = [await allocate(first), await allocate(second)];
  for (let i = 0; i < PRODUCER_ID_BLOCK_SIZE; i++) ids.push(await allocate(first));
  assert.equal(new Set(ids).size, ids.length);
  assert.equal(ids.at(-1), 2 * PRODUCER_ID_BLOCK_SIZE);
});

test('allocates no id while a reservation fails, and reserves again afterwards', async () => {
  const { store, createManager } = createStore();
  const manager = createManager();
  store.isDown = true;
  assert.equal(manager.tryAllocate(), undefined);
  await assert.rejects(manager.reserve(), /full/);
  store.isDown = false;
  assert.equal(await allocate(manager), 0);
});

test("abandons the rest of a block whose ids a mirror's source can have used", async () => {
  const { store, createManager } = createStore();
  const manager = createManager();
  await allocate(manager);
  const sharedProducerIdsBelow = PRODUCER_ID_BLOCK_SIZE;
  store.image = applyChanges(store.image, [{ kind: 'mirrors-changed', sharedProducerIdsBelow }]);
  assert.equal(await allocate(manager), sharedProducerIdsBelow);
});
