// Tier: ci, because it starts a broker and a worker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTestTarget } from '../test-support/test-target.ts';
import { exportProject } from './export-project.ts';

void test("omits the token in a webhook's URL, and an applied export keeps it", async (t) => {
  const { target, plan, apply } = await startTestTarget(t);
  const hook = {
    'connector.class': 'webhook',
    topics: 'orders',
    'http.url': 'http://127.0.0.1:1/T0KEN?k=T0KEN',
  };
  await (await target.connect()).call('PUT', '/connectors/hook/config', hook);
  const text = await exportProject(target, { schemas: false, connectors: true });
  assert.match(text, /http\.url: "\*{8}"/);
  assert.doesNotMatch(text, /T0KEN/);
  await apply(text.replace('topics: orders', 'topics: refunds'));
  const wanted = JSON.stringify({ connectors: { hook: { ...hook, topics: 'refunds' } } });
  assert.deepEqual((await plan(wanted)).changes, []);
});
