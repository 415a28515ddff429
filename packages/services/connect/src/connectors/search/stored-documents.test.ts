import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SearchEngine, SearchRequest } from './search-engine.ts';
import { StoredDocuments } from './stored-documents.ts';

/** Reads the first page from a server that, like Elasticsearch, hides its error if the request allows. */
function readPage(status: number, error: object) {
  const send = async ({ path }: SearchRequest) =>
    path.includes('ignore_unavailable')
      ? { status: 200, text: '{"hits":{"hits":[]}}' }
      : { status, text: JSON.stringify({ error: { root_cause: [error], ...error } }) };
  const documents = new StoredDocuments({ send } as SearchEngine, new AbortController().signal);
  return documents.list('orders', 'sources').next();
}

test('a missing index has no documents', async () => {
  assert.ok((await readPage(404, { type: 'index_not_found_exception' })).done);
});

test('an index that the user may not read is an error, which names the privilege', async () => {
  const reason = `${'action is unauthorized, '.repeat(20)}it is granted by the index privileges [read,all]`;
  await assert.rejects(
    readPage(403, { type: 'security_exception', reason }),
    /403: action .*\[read,all\]\. Check the user's privileges\.$/,
  );
});

function respondingWith(body: object): StoredDocuments {
  const send = async () => ({ status: 200, text: JSON.stringify(body) });
  return new StoredDocuments({ send } as unknown as SearchEngine, new AbortController().signal);
}

for (const failure of [{ timed_out: true }, { _shards: { failed: 1 } }])
  test(`does not take a response with ${JSON.stringify(failure)} for an empty index`, async () => {
    const documents = respondingWith({ ...failure, hits: { hits: [] } });
    await assert.rejects(documents.list('orders', 'ids').next(), /^RetriableError/);
  });

test('does not take a document of a failed shard for a missing one', async () => {
  await assert.rejects(respondingWith({ docs: [{ error: {} }] }).get('orders', ['a']), /^RetriableError/);
});

test('fails if the search engine rejects a document', async () => {
  const item = { type: 'index', index: 'orders', id: 'a', version: 1n, source: '{}' } as const;
  const documents = respondingWith({ items: [{ index: { status: 400 } }] });
  await assert.rejects(documents.write([item]), /^ConnectorFailure: .*rejected the document/);
});
