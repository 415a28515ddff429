import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MASKED_CONFIGS, SECRET_MASK } from '@moldau/primitives/config';
import { maskConnectorConfig } from '../plan/secrets.ts';
import { withStoredSecrets } from './stored-secrets.ts';

const REGISTRY_SECRET = 'value.converter.basic.auth.user.info';
const STORED = { 'connector.class': 'own', token: 'a', [REGISTRY_SECRET]: 'b', [MASKED_CONFIGS]: 'token' };

for (const [secret, name, value] of [
  ['token', 'connector.class', 'webhook'],
  ['token', 'database.port', '1'],
  ['token', 'http.proxy.user', 'other'],
  ['token', 'ssl.truststore.certificates', 'other'],
  ['token', MASKED_CONFIGS, ''],
  [REGISTRY_SECRET, 'value.converter', 'protobuf'],
  [REGISTRY_SECRET, 'value.converter.schema.registry.url', 'other'],
] as const)
  test(`does not keep the stored ${secret} if a request changes ${name}`, () => {
    const request = { ...STORED, [secret]: SECRET_MASK };
    assert.deepEqual(withStoredSecrets(request, STORED), STORED);
    assert.throws(() => withStoredSecrets({ ...request, [name]: value }, STORED), { status: 400 });
  });

test("hides the token in a webhook's URL, and keeps it if the shown config is sent back", () => {
  for (const url of ['https://crm.example/hook?token=T0KEN', 'https://crm.example/T0KEN']) {
    const stored = { 'connector.class': 'webhook', topics: 'orders', 'http.url': url };
    const shown = maskConnectorConfig(stored, []);
    assert.deepEqual(shown, { ...stored, 'http.url': SECRET_MASK });
    assert.deepEqual(withStoredSecrets({ ...shown, topics: 'all' }, stored), { ...stored, topics: 'all' });
    assert.throws(() => withStoredSecrets({ ...shown, 'http.proxy.host': 'other' }, stored), { status: 400 });
  }
});
