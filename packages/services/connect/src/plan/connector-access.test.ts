// These tests only validate configs. They open no connector.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RawConfig } from '../config/parse-config.ts';
import { builtInAccess, type ConnectorAccess, workerAccess } from './connector-access.ts';
import { planConnectors } from './connector-plan.ts';

const plan = (config: RawConfig, access: ConnectorAccess) =>
  planConnectors({ shop: { topics: 'clicks', ...config } }, { access });
const webhook = (url: string) => ({ 'connector.class': 'webhook', 'http.url': url });

test('a worker without allowlists allows no variable', async () => {
  const access = workerAccess({ HOOK: 'http://hook.example' }, {}, []);
  await assert.rejects(plan(webhook('${env:HOOK}'), access), /--allow-env/);
});

test('a worker without allowlists allows no path', async () => {
  const config = { 'connector.class': 'lines', file: 'out.txt' };
  await assert.rejects(plan(config, workerAccess({}, {}, [])), /--allow-path/);
});

test('the built-in worker allows no path without --connect-dir', async () => {
  const config = { 'connector.class': 'archive', url: 'archive' };
  await assert.rejects(plan(config, builtInAccess(undefined, undefined)), /with --connect-dir/);
});

for (const [config, credential] of [
  [{ 'connector.class': 's3', 's3.bucket.name': 'shop' }, 'aws.access.key.id'],
  [{ 'connector.class': 'archive', url: 's3://shop' }, 'aws.access.key.id'],
  [{ 'connector.class': 'archive', url: 'gs://shop' }, 'bucket.credentials'],
] as const)
  test(`the built-in worker does not use its machine's credentials for ${JSON.stringify(config)}`, async () => {
    const access = builtInAccess(undefined, undefined);
    await assert.rejects(plan(config, access), new RegExp(`"${credential}" is required`));
  });

test("hides the value of a placeholder in a running connector's errors", async () => {
  const access = workerAccess({ HOOK: 'http://hook.example/hunter2' }, { env: ['HOOK'] }, []);
  const [planned] = await plan(webhook('${env:HOOK}'), access);
  assert.doesNotMatch(planned!.maskValues('http://hook.example/hunter2 has failed'), /hunter2/);
});

test("hides the token in a webhook's URL if an error quotes it, and if the URL is invalid", async () => {
  const access = builtInAccess(undefined, undefined);
  const [planned] = await plan(webhook('http://hook.example/orders/hunter22?k=T0KEN'), access);
  assert.equal(
    planned!.hideSecrets('orders: Cannot POST /orders/hunter22?k=T0KEN. Unknown key hunter22.'),
    'orders: Cannot POST ********. Unknown key ********.',
  );
  await assert.rejects(plan(webhook('hook.example/hunter22'), access), /"http\.url" is invalid\./);
});
