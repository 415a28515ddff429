import assert from 'node:assert/strict';
import { it } from 'node:test';
import { withKafkaCredentials } from './kafka-credentials.ts';

const url = 'https://registry';
const sasl = { mechanism: 'SCRAM-SHA-512', username: 'ann', password: 'secret' };

void it('passes on the CA and the client certificate, but not what describes the brokers', () => {
  const tls = {
    ca: 'ca',
    cert: 'cert',
    key: 'key',
    servername: 'broker',
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  };
  assert.deepEqual(withKafkaCredentials({ url, tls: { ca: 'own' } }, { tls, sasl }), {
    url,
    auth: { username: 'ann', password: 'secret' },
    tls: { ca: 'own', cert: 'cert', key: 'key' },
  });
});

void it('rejects any HTTP URL if the credentials are encrypted on their way to Kafka', () => {
  for (const urls of ['http://registry', `${url}, http://registry`, [url, ' HTTP://registry']])
    for (const tls of [true, {}])
      assert.throws(() => withKafkaCredentials({ url: urls }, { tls, sasl }), {
        code: 'INVALID_ARGUMENT',
        message: /http:\/\/registry would receive its credentials in clear text/,
      });
  assert.ok(withKafkaCredentials({ url: 'http://registry' }, { sasl }).auth);
  assert.equal(withKafkaCredentials({ url: 'http://registry' }, { tls: true }).auth, undefined);
});

void it('rejects credentials that a registry cannot verify, and two sets of credentials', () => {
  const use = (other: typeof sasl | { mechanism: string }) => () =>
    withKafkaCredentials({ url }, { sasl: other });
  const token = { ...sasl, delegationToken: true };
  assert.throws(use(token), /does not accept a delegation token/);
  assert.throws(use({ mechanism: 'AWS_MSK_IAM' }), /does not accept the SASL mechanism AWS_MSK_IAM/);
  assert.throws(() => withKafkaCredentials({ url, auth: { token: 'own' } }, { sasl }), /not both/);
});
