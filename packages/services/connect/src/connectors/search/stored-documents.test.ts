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
