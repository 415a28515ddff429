// Every source of credentials is a local server here, or is turned off.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { ScriptedS3 } from '../../../test-support/scripted-s3.ts';
import { HttpTransport } from '../buckets/http-transport.ts';
import { S3Signer } from './s3-signer.ts';

const REQUEST = { method: 'GET', protocol: 'http:', hostname: 'bucket', path: '/', query: {}, headers: {} };

/** Signs the first request of a process whose credential service responds with an error. */
async function sign(t: TestContext, source: 'sts' | 'instance' | 'none', status: number, code = '') {
  using home = mkdtempDisposableSync(join(tmpdir(), 'aws-'));
  const service = await ScriptedS3.start();
  t.after(() => service.stop());
  service.respond = () => ({
    status,
    body: `<ErrorResponse><Error><Code>${code}</Code></Error></ErrorResponse>`,
  });
  const token = join(home.path, 'token');
  writeFileSync(token, 'token');
  process.env = {
    AWS_SHARED_CREDENTIALS_FILE: join(home.path, 'credentials'),
    AWS_CONFIG_FILE: join(home.path, 'config'),
    AWS_MAX_ATTEMPTS: '1',
    ...(source === 'instance'
      ? { AWS_EC2_METADATA_SERVICE_ENDPOINT: service.endpoint }
      : { AWS_EC2_METADATA_DISABLED: 'true' }),
    ...(source === 'sts' && {
      AWS_REGION: 'eu-west-1',
      AWS_ENDPOINT_URL_STS: service.endpoint,
      AWS_ROLE_ARN: 'arn:aws:iam::111122223333:role/moldau',
      AWS_WEB_IDENTITY_TOKEN_FILE: token,
    }),
  };
  if (status === 0) await service.stop();
  const transport = new HttpTransport({}, {});
  t.after(() => transport.close());
  await new S3Signer('eu-west-1', undefined, transport).sign(REQUEST, 0);
}

for (const [source, status, name, code] of [
  ['sts', 0, '', 'UNAVAILABLE'],
  ['sts', 503, 'ServiceUnavailable', 'UNAVAILABLE'],
  ['sts', 400, 'Throttling', 'UNAVAILABLE'],
  ['sts', 403, 'AccessDenied', 'NON_RETRIABLE'],
  ['instance', 503, '', 'UNAVAILABLE'],
  ['none', 503, '', 'NON_RETRIABLE'],
] as const)
  void test(`reports ${code} if the source "${source}" responds with ${status} ${name}`, (t) =>
    assert.rejects(sign(t, source, status, name), { code }));
