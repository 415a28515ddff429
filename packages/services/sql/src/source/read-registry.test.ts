import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { readRegistry } from './read-registry.ts';

function recordRequests() {
  const paths: string[] = [];
  const transport = async (url: string): Promise<Response> => {
    paths.push(url.replace('http://registry', ''));
    return Response.json({ error_code: 40_401 }, { status: 404 });
  };
  return { paths, registry: new RegistryClient({ url: 'http://registry', transport }) };
}

test('requests schemas and the versions of a subject', async () => {
  const { paths, registry } = recordRequests();
  const allowed = [
    '/schemas/ids/7?subject=a-value',
    '/schemas/guids/0f8fad5b-d9cb-469f-a165-70867728950e',
    '/subjects/a%2Fb.proto/versions/2?deleted=true',
    '/subjects/a/versions/latest',
    '/subjects/a/versions',
  ];
  for (const path of allowed) assert.equal(await readRegistry(registry, path), undefined);
  assert.deepEqual(paths, allowed);
});

test('sends no request for any other path', async () => {
  const { paths, registry } = recordRequests();
  for (const path of [
    '/config',
    '/subjects',
    '/schemas/ids/1/../../../../connect',
    '/subjects/%2e%2e/versions',
    '@host/schemas/ids/1',
  ])
    await assert.rejects(readRegistry(registry, path));
  assert.deepEqual(paths, []);
});
