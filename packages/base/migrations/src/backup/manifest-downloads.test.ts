import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { ManifestDownloads } from './manifest-downloads.ts';

const nameOf = (sequence: number): string =>
  `manifests/${String(sequence)
    .padStart(10, '0')
    .replace(/\d{3}$/, '/$&')}`;
const range = (from: number, count: number, step: number): number[] =>
  Array.from({ length: count }, (_, index) => from + step * index);

async function createStore(): Promise<SimulatedObjectStore> {
  const store = new SimulatedObjectStore();
  for (const sequence of range(900, 200, 1)) await store.put(nameOf(sequence), [Buffer.from(`${sequence}`)]);
  return store;
}

/** Returns the manifests that were not downloaded ahead. */
async function walk(downloads: ManifestDownloads, sequences: readonly number[]): Promise<number[]> {
  const missed: number[] = [];
  for (const sequence of sequences) {
    const found = await downloads.find(nameOf(sequence));
    if (found === undefined) missed.push(sequence);
    else assert.equal(Buffer.from(found).toString(), `${sequence}`);
    await downloads.readAhead(nameOf(sequence));
  }
  return missed;
}

test('reads ahead in a walk backward, and downloads each manifest once', async () => {
  const store = await createStore();
  assert.deepEqual(await walk(new ManifestDownloads(store), range(1099, 200, -1)), [1099, 1098, 999]);
  assert.equal(store.requests.get, 197);
});

test('reads ahead in a walk forward that skips manifests', async () => {
  const downloads = new ManifestDownloads(await createStore());
  assert.deepEqual(await walk(downloads, range(900, 40, 5)), [900, 905, 1000]);
});

test('does not read ahead in a search', async () => {
  const store = await createStore();
  await walk(new ManifestDownloads(store), [1099, 1000, 950, 975]);
  assert.equal(store.requests.get, 0);
});

test('finds a parent in another directory, and one that was stored after the listing', async () => {
  const store = await createStore();
  const downloads = new ManifestDownloads(store);
  assert.deepEqual(await downloads.findParent(nameOf(1000)), { name: nameOf(999), sequence: 999, bytes: 3 });
  assert.equal((await downloads.findParent(nameOf(1101)))!.bytes, undefined);
  await store.put(nameOf(1100), [Buffer.from('1100')]);
  assert.equal((await downloads.findParent(nameOf(1101)))!.bytes, 4);
  assert.equal(await downloads.findParent(nameOf(0)), undefined);
});
