import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { RewindError } from '../api/connector.ts';
import { DirectoryStore } from '../stores/file-store.ts';
import { ExportChain } from './export-chain.ts';

const DIRECTORY = '_moldau/clicks/0';

function setUp() {
  const store = new DirectoryStore(new SimulatedDisk(), '/export');
  const open = async (): Promise<ExportChain> => {
    const chain = new ExportChain(store, { topic: 'clicks', partition: 0 });
    await chain.open();
    return chain;
  };
  return { store, open };
}

test('deletes old links, and rewinds a zombie although the link that it would add is among them', async () => {
  const { store, open } = setUp();
  const [zombie, owner] = [await open(), await open()];
  for (let next = 1; next <= 30; next++) await owner.add('owner', { next }, []);
  await assert.rejects(zombie.add('zombie', { next: 5 }, []), RewindError);
  assert.ok((await store.list(DIRECTORY)).length < 30);
});

test('rewinds a former owner after a claim, although the new one has no record', async () => {
  const { open } = setUp();
  const former = await open();
  await former.add('former', { next: 5 }, []);
  await (await open()).claim('new', 'claimed');
  await assert.rejects(former.add('former-2', { next: 9 }, []), RewindError);
  assert.partialDeepStrictEqual((await open()).end, { next: 5, history: 'claimed' });
});

test('does not commit offsets whose draft has been deleted', async () => {
  const { open } = setUp();
  const chain = await open();
  const files = [{ from: chain.draft('a', 0), to: 'clicks/a' }];
  await assert.rejects(chain.add('a', { next: 5 }, files), RewindError);
  assert.equal((await open()).end.next, 0);
});

test('deletes an abandoned draft, but not one that a worker can still commit', async () => {
  const { store, open } = setUp();
  const chain = await open();
  const upload = async (path: string): Promise<string> => (await store.claim(path, Uint8Array.of(1)), path);
  const abandoned = await upload(chain.draft('killed', 0));
  await chain.add('a', { next: 5 }, []);
  await chain.add('b', { next: 9 }, []);
  const from = await upload(chain.draft('c', 0));
  await open();
  await chain.add('c', { next: 12 }, [{ from, to: 'clicks/c' }]);
  assert.deepEqual([await store.read(abandoned), await store.list('clicks')], [undefined, ['c']]);
});
