// Tier: ci, because it is slow.
// Tests the schema registry of `moldau serve` as a process.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { CLEAN_EXIT, waitUntil } from '@moldau/runtime/test-support';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const serve = (t: TestContext, ...flags: string[]) => serveIn(createTempDirectory(t), t, ...flags);

async function serveIn(directory: string, t: TestContext, ...flags: string[]) {
  const broker = new ServeProcess(t, directory, '--listen', '127.0.0.1:0', ...flags);
  await waitUntil(() => broker.output.includes('"broker.ready"') || undefined, {
    timeoutMs: 240_000,
    message: () => broker.output,
  });
  const field = (name: string): string | undefined =>
    new RegExp(`"${name}":"([^"]+)"`).exec(broker.output)?.[1];
  return { broker, httpUrl: field('url'), registryUrl: field('schemaRegistry') };
}

test('serves one registry on both listeners, from its first request on', async (t) => {
  const flags = ['--http', '127.0.0.1:0', '--schema-registry', '127.0.0.1:0', '--brokers', '2'];
  const { broker, httpUrl, registryUrl } = await serve(t, ...flags);
  const scrape = async (): Promise<string> => (await fetch(`${httpUrl}/metrics`)).text();
  assert.doesNotMatch(await scrape(), /moldau_schema_registry|_schemas/);
  await fetch(`${registryUrl}/subjects/a/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schema: '"string"' }),
  });
  assert.deepEqual(await (await fetch(`${httpUrl}/schema-registry/subjects`)).json(), ['a']);
  assert.match(await scrape(), /^moldau_schema_registry_subjects 1$/m);
  assert.equal(await broker.terminate(), CLEAN_EXIT);
  assert.doesNotMatch(broker.output, /"level":"(?:warn|error)"/);
});

test('does not serve other machines if the broker does not, or if it is turned off', async (t) => {
  const [exposed, off] = await Promise.all([
    serve(t, '--http', '0.0.0.0:0'),
    serve(t, '--http', '127.0.0.1:0', '--schema-registry', 'off'),
  ]);
  assert.deepEqual([exposed.registryUrl, off.registryUrl], [undefined, undefined]);
  assert.equal((await fetch(`${exposed.httpUrl}/schema-registry/subjects`)).status, 403);
  assert.equal((await fetch(`${off.httpUrl}/schema-registry/subjects`)).status, 404);
});

test('reports critical health while the registry cannot load, and recovers without a request', async (t) => {
  const directory = createTempDirectory(t);
  const flags = ['--http', '127.0.0.1:0'];
  const unprotected = await serveIn(directory, t, ...flags, '--schema-registry', 'off');
  {
    await using kafka = connect({ brokers: [await unprotected.broker.ready()] });
    await kafka.admin.topics.create({ topic: '_schemas', partitions: 1 });
  }
  await unprotected.broker.terminate();
  const { broker, httpUrl, registryUrl } = await serveIn(directory, t, ...flags);
  const health = async (): Promise<string> => (await fetch(`${httpUrl}/health`)).text();
  assert.equal((await fetch(`${registryUrl}/subjects`)).status, 503);
  assert.match(await health(), /^\{"status":"critical".*"schema_registry".*cleanup.policy=delete/);
  const metrics = await (await fetch(`${httpUrl}/metrics`)).text();
  assert.match(metrics, /^moldau_health_problem\{check="schema_registry"\} 1$/m);
  await using kafka = connect({ brokers: [await broker.ready()] });
  await kafka.admin.configs.alter({ type: 'topic', name: '_schemas', set: { 'cleanup.policy': 'compact' } });
  await waitUntil(async () => !(await health()).includes('schema_registry') || undefined, {
    timeoutMs: 240_000,
  });
});
