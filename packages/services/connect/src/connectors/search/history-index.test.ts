import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedSearchEngine } from '../../../test-support/simulated-search-engine.ts';
import { HistoryIndex } from './history-index.ts';
import type { SearchEngine } from './search-engine.ts';

const PARTITION = { topic: 'clicks', partition: 0 };
const { signal } = new AbortController();

function setUp(model: Pick<SimulatedSearchEngine, 'handle'> = new SimulatedSearchEngine()): HistoryIndex {
  const engine = {
    async send({ method, path, body }) {
      const response = model.handle(method, path, body);
      return { status: response.status, text: JSON.stringify(response.body) };
    },
  } as SearchEngine;
  return new HistoryIndex({ engine, index: 'histories', connector: 'shop' });
}

for (const initial of [undefined, 'a'])
  test(`loses neither of two concurrent updates of a ${initial ? 'stored' : 'new'} history`, async () => {
    const histories = setUp();
    await histories.update(PARTITION, () => initial, signal);
    const append = () => histories.update(PARTITION, (stored = '') => `${stored}+`, signal);
    await Promise.all([append(), append()]);
    assert.equal(await histories.read(PARTITION, signal), `${initial ?? ''}++`);
  });

test('never replaces a page with an earlier one', async () => {
  const histories = setUp();
  const page = { ...PARTITION, page: 0 };
  for (const version of [2n, 1n]) await histories.write(page, { text: `v${version}`, version }, signal);
  assert.equal(await histories.read(page, signal), 'v2');
});

test('fails if it may not store a history', async () => {
  const histories = setUp({ handle: (method) => ({ status: method === 'GET' ? 404 : 403, body: {} }) });
  await assert.rejects(
    histories.update(PARTITION, () => 'a', signal),
    /^AccessError: Cannot write the index histories/,
  );
});
