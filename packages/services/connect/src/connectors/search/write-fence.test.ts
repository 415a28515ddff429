import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedSearchEngine } from '../../../test-support/simulated-search-engine.ts';
import { RetriableError, RewindError } from '../../api/connector.ts';
import type { HistoryIndex } from './history-index.ts';
import type { SearchEngine, SearchRequest } from './search-engine.ts';
import { WriteFence } from './write-fence.ts';

/** `hooks.onChange` runs when the aliases have changed, and can replace the body of the response. */
function setUp() {
  const model = new SimulatedSearchEngine();
  model.handle('PUT', '/books');
  const hooks: { onChange?: () => Promise<object | undefined> } = {};
  const send = async ({ method, path, body }: SearchRequest) => {
    const response = model.handle(method, path, body);
    const replaced = path === '/_aliases' ? await hooks.onChange?.() : undefined;
    return { status: response.status, text: JSON.stringify(replaced ?? response.body) };
  };
  const tokens = new Map<number, string>();
  const histories = {
    read: async ({ partition }: { partition: number }) => tokens.get(partition),
    write: async ({ partition }: { partition: number }, { text }: { text: string }) =>
      tokens.set(partition, text),
  };
  let ids = 0;
  const acquire = (taskId: string, partition = 0): Promise<WriteFence> =>
    WriteFence.acquire({
      engine: { send } as SearchEngine,
      histories: histories as unknown as HistoryIndex,
      connector: 'shop',
      partition: { topic: 'books', partition },
      taskId,
      createId: () => String(ids++),
      signal: new AbortController().signal,
    });
  const exists = (alias: string): boolean => model.handle('GET', `/${alias}/_alias`).status === 200;
  return { hooks, acquire, exists };
}

const write = (fence: WriteFence): Promise<string> => fence.run('books', async (alias) => alias);

test("a new owner removes the former owner's alias, but not that of another partition", async () => {
  const { acquire, exists } = setUp();
  const former = await acquire('a');
  const aliases = [await write(former), await write(await acquire('a', 1)), await write(await acquire('b'))];
  assert.deepEqual(aliases.map(exists), [false, true, true]);
  await assert.rejects(write(former), RewindError);
});

test('does not use an alias if another task has opened the partition while it was added', async () => {
  const { hooks, acquire } = setUp();
  const former = await acquire('a');
  hooks.onChange = () => acquire('b').then(() => undefined);
  await assert.rejects(write(former), RewindError);
});

test('removes the alias of a failed write before the next one, because the request can still arrive', async () => {
  const { acquire, exists } = setUp();
  const fence = await acquire('a');
  const alias = await write(fence);
  await assert.rejects(fence.run('books', () => Promise.reject(new RetriableError())));
  await write(fence);
  assert.equal(exists(alias), false);
});

test('does not write until all nodes have confirmed the aliases', async () => {
  const { hooks, acquire } = setUp();
  hooks.onChange = async () => ({ acknowledged: false });
  await assert.rejects(write(await acquire('a')), RetriableError);
});
