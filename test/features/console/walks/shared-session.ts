// A session that one broker of a TLS cluster has issued works on the other brokers. No browser is needed.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { eventually } from '@moldau/runtime/test-support';
import { startCluster } from '../../../harness/broker-under-test.ts';
import { configFlags } from '../../../harness/serve-command.ts';
import { findConsoleUrl } from '../targets.ts';
import type { Walk } from '../walk.ts';

export default {
  targets: ['cluster'],
  screens: {},
  async run({ bucket }) {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-console-'));
    const [keystore, password] = [join(directory.path, 'broker.pem'), join(directory.path, 'password')];
    // As under the Helm chart, the brokers share one certificate and do not have its CA.
    const validity = { nowMs: Date.now(), days: 1 };
    const ca = createCa({ name: 'test', ...validity });
    const { key, certificate } = issueCertificate(ca, { name: 'broker', hosts: ['127.0.0.1'], ...validity });
    writeFileSync(keystore, key + certificate);
    writeFileSync(password, 'secret');
    const configs = configFlags([
      'listeners=SASL_SSL://127.0.0.1:0',
      'sasl.enabled.mechanisms=SCRAM-SHA-512',
      `ssl.keystore.location=${keystore}`,
      'moldau.console.niceness=0',
    ]);
    const flags = [
      '--http',
      '127.0.0.1:0',
      '--http-tls',
      'off',
      '--admin-password-file',
      password,
      ...configs,
    ];
    const { brokers, end } = await startCluster({ on: 'cluster', bucket, count: 2, flags, seed: 0 });
    await using _stop = { [Symbol.asyncDispose]: () => end() };
    const [first, second] = brokers.processes.map(findConsoleUrl);
    const post = (url: string, body: object, cookie = ''): Promise<Response> =>
      fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json', cookie },
        body: JSON.stringify(body),
      });
    const cookie = await eventually(async () => {
      const login = await post(`${first}/api/v1/login`, { user: 'admin', password: 'secret' });
      return login.headers.getSetCookie()[0]!.split(';')[0]!;
    });
    assert.equal(
      (await post(`${second}/api/v1/topics`, { name: 'orders', partitions: 2 }, cookie)).status,
      200,
    );
    // The partitions have different leaders, so the console must trust the other broker's certificate.
    const records = [0, 1].map((partition) => ({ partition, value: 'hello' }));
    const produced = await post(`${second}/api/v1/topics/orders/records`, { records }, cookie);
    assert.equal(produced.status, 200, await produced.text());
  },
} satisfies Walk;
