// The behavior of a search engine that the search sink relies on. The same requests go to Elasticsearch, to
// OpenSearch and to SimulatedSearchEngine, so that the simulation cannot drift from the real ones.

import assert from 'node:assert/strict';
import type { SearchResponse } from './simulated-search-engine.ts';

type Send = (method: string, path: string, body?: string) => SearchResponse | Promise<SearchResponse>;

/** More than the safe integers. */
const LARGE = 2n ** 62n + 1n;

/** Creates and deletes the index `contract`. */
export async function searchContract(send: Send): Promise<void> {
  const expect = async (request: string, body: object | undefined, status: number, expected = {}) => {
    const [method, path] = request.split(' ') as [string, string];
    const response = await send(method, path, body && JSON.stringify(body));
    assert.partialDeepStrictEqual({ request, ...response }, { request, status, body: expected });
    return response.body as Record<string, unknown>;
  };
  const get = (path: string, status: number, expected = {}) =>
    expect(`GET ${path}`, undefined, status, expected);
  const error = (name: string) => ({ error: { type: `${name}_exception` } });
  const readUuid = async () => {
    const { contract } = (await send('GET', '/contract?flat_settings', undefined)).body as Record<
      string,
      unknown
    >;
    return (contract as { settings: Record<string, string> } | undefined)?.settings['index.uuid'];
  };
  /** Returns the status and the error type of each item, and the version with which it conflicts. */
  const bulk = async (...lines: string[]): Promise<string[]> => {
    const { body } = await send('POST', '/_bulk', `${lines.join('\n')}\n`);
    type Item = Record<string, { status: number; error?: { type: string; reason: string } }>;
    return (body as { items: Item[] }).items.map((item) => {
      const { status, error: failure } = Object.values(item)[0]!;
      const version = /current version \[(\d+)\]/.exec(failure?.reason ?? '')?.[1];
      return [status, failure?.type.replace('_exception', ''), version].join(' ').trim();
    });
  };
  const place = (id: string, version: bigint, name: string) =>
    `"_index":"${name}","_id":"${id}","version":${version},"version_type":"external_gte"`;
  const index = (id: string, version: bigint, n: number, alias?: string) =>
    `{"index":{${place(id, version, alias ?? 'contract')}${alias ? ',"require_alias":true' : ''}}}\n{"n":${n}}`;
  const remove = (id: string, version: bigint, name = 'contract') =>
    `{"delete":{${place(id, version, name)}}}`;

  // `GET /` is left out, because Elastic's test distribution lacks the module that serves it.
  for (const path of ['_mapping', '_alias', '_doc/a'])
    await get(`/contract/${path}`, 404, error('index_not_found'));
  assert.equal(await readUuid(), undefined);

  // Mappings only grow, and a rejected update adds nothing.
  await expect('PUT /contract', { mappings: { _meta: { step: 1 } } }, 200);
  await expect('PUT /contract', {}, 400, error('resource_already_exists'));
  await expect('PUT /contract/_mapping', { dynamic: false, _meta: { step: 2 } }, 200);
  const properties = { n: { type: 'long' } };
  await expect('PUT /contract/_mapping', { properties }, 200);
  await expect('PUT /contract/_mapping', { properties: { m: { type: 'long' }, n: { type: 'text' } } }, 400);
  assert.deepEqual(await get('/contract/_mapping', 200), {
    contract: { mappings: { dynamic: 'false', _meta: { step: 2 }, properties } },
  });
  assert.deepEqual(await get('/contract/_settings/index.mapping.total_fields.limit', 200), {});

  // Conditional writes.
  await get('/contract/_doc/h', 404, { found: false });
  await expect('PUT /contract/_doc/h?op_type=create', { n: 1 }, 201);
  await expect('PUT /contract/_doc/h?op_type=create', { n: 2 }, 409);
  const stored = await get('/contract/_doc/h', 200, { _source: { n: 1 } });
  const condition = `if_seq_no=${String(stored['_seq_no'])}&if_primary_term=${String(stored['_primary_term'])}`;
  await expect(`PUT /contract/_doc/h?${condition}`, { n: 3 }, 200);
  await expect(`PUT /contract/_doc/h?${condition}`, { n: 4 }, 409);
  await expect('PUT /contract/_doc/h?version=1&version_type=external_gte', { n: 5 }, 409);

  // An equal version replaces a document, and a lower one does not.
  assert.deepEqual(await bulk(index('a', LARGE, 1), index('a', LARGE, 2), index('a', LARGE - 1n, 3)), [
    '201',
    '200',
    `409 version_conflict_engine ${LARGE}`,
  ]);
  await get('/contract/_doc/a', 200, { _source: { n: 2 } });
  assert.deepEqual(await bulk(remove('a', LARGE), remove('b', 5n), index('b', 4n, 1)), [
    '200',
    '404',
    '409 version_conflict_engine 5',
  ]);
  await get('/contract/_doc/a', 404, { found: false });

  // A removed alias fences the requests that require it.
  const alias = 'contract-fence';
  const checkAlias = `{"update":{"_index":"${alias}","_id":"${alias}","require_alias":true}}\n{"doc":{}}`;
  await expect('POST /_aliases', { actions: [{ add: { index: 'contract', alias, is_hidden: true } }] }, 200);
  await get(`/${alias}/_alias`, 200, { contract: { aliases: { [alias]: {} } } });
  assert.deepEqual(await bulk(index('c', 1n, 1, alias), checkAlias), ['201', '404 document_missing']);
  await expect('POST /_aliases', { actions: [{ remove: { index: 'contract', aliases: [alias] } }] }, 200);
  assert.deepEqual(await bulk(index('c', 2n, 2, alias)), ['404 index_not_found']);
  assert.deepEqual(await bulk(remove('c', 2n, alias), checkAlias), Array(2).fill('404 index_not_found'));
  await get('/contract/_doc/c', 200, { _source: { n: 1 } });

  // An erasure searches by a wildcard. A field without a mapping does not exist for it.
  const missing = 'ignore_unavailable=true';
  const find = async (pattern: string, bool: object) => {
    const { hits } = await expect(`POST /${pattern}/_search?${missing}`, { query: { bool }, size: 10 }, 200);
    return (hits as { hits: { _id: string }[] }).hits.map(({ _id: id }) => id).sort();
  };
  const upTo = (lte: number) => ({ should: [{ bool: { filter: [{ range: { n: { lte } } }] } }] });
  await expect('PUT /contract/_doc/u', { m: 1 }, 201);
  await expect(`POST /contrac*,absent/_refresh?${missing}`, undefined, 200);
  assert.deepEqual(await find('contrac*,absent', upTo(2)), ['c']);
  assert.deepEqual(await find('contract', upTo(3)), ['c', 'h']);
  assert.deepEqual(await find('absent', upTo(3)), []);
  for (const request of ['POST /absent/_search', 'POST /absent/_refresh', 'GET /absent?flat_settings'])
    await expect(request, undefined, 404, error('index_not_found'));
  assert.deepEqual(await find('contract', { must_not: [{ exists: { field: 'n' } }] }), ['u']);
  assert.deepEqual(await find('contract', { filter: [{ exists: { field: 'm' } }] }), []);
  assert.deepEqual(
    await get(`/contrac*/_settings/index.verified_before_close?expand_wildcards=all&${missing}`, 200),
    {},
  );

  // A write creates a deleted index again, with another UUID.
  const uuid = await readUuid();
  await expect('DELETE /contract', undefined, 200);
  assert.deepEqual(await bulk(index('c', 0n, 1)), ['201']);
  assert.equal(new Set([undefined, uuid, await readUuid()]).size, 3);
  await expect('DELETE /contract', undefined, 200);
}
