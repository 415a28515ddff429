import assert from 'node:assert/strict';
import { it } from 'node:test';

import { resolveClusterConfig, type ClusterOptions } from './cluster-options.ts';

const brokers = ['a:9'];

void it('rounds requestTimeout to an int32 and rejects invalid values', () => {
  assert.equal(resolveClusterConfig({ brokers, requestTimeout: 1_000 / 3 }).requestTimeout, 334);
  assert.equal(resolveClusterConfig({ brokers, requestTimeout: Infinity }).requestTimeout, 2 ** 31 - 1);
  for (const requestTimeout of [Number.NaN, -1, '5'])
    assert.throws(() => resolveClusterConfig({ brokers, requestTimeout } as unknown as ClusterOptions), {
      code: 'INVALID_ARGUMENT',
    });
});

void it('rejects a clientId that is not a string', () => {
  for (const clientId of [42, null, {}])
    assert.throws(() => resolveClusterConfig({ brokers, clientId } as unknown as ClusterOptions), {
      code: 'INVALID_ARGUMENT',
    });
});

void it('rejects the values that an environment variable or a file name puts into an option', () => {
  const resolve = (options: object) => () => resolveClusterConfig({ brokers, ...options });
  assert.throws(resolve({ brokers: [undefined] }), /must be a string, got undefined/);
  for (const tls of ['false', null])
    assert.throws(resolve({ tls }), /`tls` must be true, false or an object/);
  assert.throws(resolve({ tls: { rejectUnauthorized: 'false' } }), /must be true or false/);
  for (const ca of ['ca.pem', ['ca.pem']]) assert.throws(resolve({ tls: { ca } }), /instead of a file name/);
  for (const ca of ['-----BEGIN CERTIFICATE-----', Buffer.of(1)])
    assert.doesNotThrow(resolve({ tls: { ca } }));
});

void it('rejects options that ask for TLS and would connect in plaintext', () => {
  const resolve = (options: object) => () => resolveClusterConfig({ brokers: ['a:9093'], ...options });
  assert.throws(resolve({ ssl: true }), { code: 'INVALID_ARGUMENT', message: /no option `ssl`. Use `tls`/ });
  assert.throws(resolve({ 'security.protocol': 'SSL' }), /`tls: true`/);
  assert.throws(resolve({ tls: { certificate: '' } }), /no option `tls.certificate`/);
  assert.throws(resolve({ brokers: ['SASL_SSL://a:9093'] }), /needs TLS/);
  assert.doesNotThrow(resolve({ brokers: ['SASL_SSL://a:9093'], tls: true }));
});
