// The behavior that every TableStore must have, whether it is a directory, HDFS or a bucket.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { OpenedStore } from '../src/stores/open-store.ts';

/** Checks a store that is empty. */
export async function storeContract(opened: OpenedStore): Promise<void> {
  const { store } = opened;
  const readText = async (path: string) => Buffer.from((await store.read(path))!).toString();
  const list = async (directory: string) => (await store.list(directory)).toSorted();
  await opened.checkWritable();
  assert.deepEqual(await list('data'), []);
  assert.equal(await store.read('data/missing'), undefined);

  const large = randomBytes(1_000_000);
  await store.write('data/day=1/a b+ü.parquet', large);
  assert.ok(large.equals((await store.read('data/day=1/a b+ü.parquet'))!));
  await store.write('data/empty', Buffer.of());
  assert.equal(await readText('data/empty'), '');
  for (const text of ['longer', 'short']) await store.write('data/hint', Buffer.from(text));
  assert.equal(await readText('data/hint'), 'short');
  assert.deepEqual(await list('data'), ['empty', 'hint'], 'a listing has no directories or their files');
  const tree: string[] = [];
  for (const directory of ['data', 'missing'])
    for await (const path of store.listTree(directory)) tree.push(path);
  assert.deepEqual(tree.sort(), ['data/day=1/a b+ü.parquet', 'data/empty', 'data/hint']);

  const claims = await Promise.all(
    ['0', '1', '2', '3'].map((text) => store.claim('metadata/v1', Buffer.from(text))),
  );
  assert.equal(claims.filter(Boolean).length, 1);
  assert.equal(await readText('metadata/v1'), String(claims.indexOf(true)));
  assert.equal(await store.claim('metadata/v1', (await store.read('metadata/v1'))!), false);
  assert.deepEqual(await list('metadata'), ['v1']);

  await store.remove(['data/hint', 'data/missing', 'missing/missing']);
  assert.deepEqual(await list('data'), ['empty']);
}
