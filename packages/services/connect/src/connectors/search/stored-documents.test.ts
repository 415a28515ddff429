import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SearchEngine, SearchRequest } from './search-engine.ts';
import { StoredDocuments } from './stored-documents.ts';

/** Lists an index of an engine that fails like Elasticsearch, which hides the error if the request allows it. */
function list(status: number, error: object): Promise<unknown[]> {
  const send = async ({ path }: SearchRequest) =>
    path.includes('ignore_unavailable')
      ? { status: 200, text: '{"hits":{"hits":[]}}' }
      : { status, text: JSON.stringify({ error: { root_cause: [error], ...error } }) };
  const documents = new StoredDocuments({ send } as SearchEngine, new AbortController().signal);
  return Array.fromAsync(documents.list('orders', 'sources'));
}

test('a missing index has no documents', async () => {
  assert.deepEqual(await list(404, { type: 'index_not_found_exception' }), []);
});

test('an index that the user may not read is an error, which names the privilege', async () => {
  const reason = `${'action is unauthorized, '.repeat(20)}it is granted by the index privileges [read,all]`;
  await assert.rejects(
    list(403, { type: 'security_exception', reason }),
    /403: action .*\[read,all\]\. Check the user's privileges\.$/,
  );
});
