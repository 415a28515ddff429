import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MASKED_CONFIGS, SECRET_MASK } from '@moldau/primitives/config';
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
