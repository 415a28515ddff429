// Tests the connection options of the CLI against a Kafka with TLS and SASL, and how `doctor` diagnoses wrong
// options.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { isSkippable } from '../../../harness/missing-tool.ts';
import { startSecuredKafka, type SecuredKafka } from '../connection/secured-kafka.ts';
import { createCli } from './run-cli.ts';

describe('moldau and a secured cluster', () => {
  let kafka: SecuredKafka | undefined;
  let skipReason = '';
  let moldau: ReturnType<typeof createCli>;
  let directory: string;
  const file = (name: string, text: string): string => {
    const path = join(directory, name);
    writeFileSync(path, text);
    return path;
  };
  let ca: string[];
  before(async () => {
    try {
      kafka = await startSecuredKafka();
    } catch (error) {
      if (!isSkippable(error)) throw error;
      skipReason = (error as Error).message;
      return;
    }
    moldau = createCli([kafka.plain]);
    directory = mkdtempSync(join(tmpdir(), 'moldau-secured-command-'));
    ca = ['--tls-ca', file('ca.pem', kafka.certificates.ca)];
  });
  after(async () => {
    if (kafka === undefined) return;
    await kafka.close();
    rmSync(directory, { recursive: true, force: true });
  });
  /** Defines a test that is skipped if Kafka could not be started. */
  const secured = (name: string, body: (kafka: SecuredKafka) => Promise<void>): void => {
    void it(name, async (t: TestContext) => {
      if (kafka === undefined) t.skip(skipReason);
      else await body(kafka);
    });
  };
  const brokers = (...args: string[]): ReturnType<typeof moldau> =>
    moldau(['brokers', 'list', '--timeout', '5s', ...args]);

  secured('connects with TLS, client certificates and passwords', async (kafka) => {
    const { client } = kafka.certificates;
    const clientCertificate = [
      '--tls-cert',
      file('cert.pem', client.cert),
      '--tls-key',
      file('key.pem', client.key),
    ];
    const password = ['--sasl-password-file', file('password', 'alice-secret\n')];
    const optionSets: string[][] = [
      ['-b', kafka.tls, ...ca],
      ['-b', kafka.tls, '--tls-insecure'],
      ['-b', kafka.tls.replace('localhost', '127.0.0.1'), ...ca, '--tls-server-name', 'localhost'],
      ['-b', kafka.mutualTls, ...ca, ...clientCertificate],
      ['-b', kafka.saslTls, ...ca, '--sasl', 'plain', '--sasl-user', 'alice', ...password],
    ];
    for (const options of optionSets) {
      const { status, out, err } = await brokers(...options);
      assert.equal(status, 0, `${options.join(' ')}: ${err}`);
      assert.match(out, /localhost/);
    }
  });

  secured('names the missing or wrong option and exits with status 5', async (kafka) => {
    const wrong = ['--sasl', 'plain', '--sasl-user', 'alice', '--sasl-password', 'wrong'];
    const cases: readonly (readonly [readonly string[], RegExp])[] = [
      [['-b', kafka.tls], /uses TLS on this port.*\n +Pass --tls/],
      [['-b', kafka.tls, '--tls'], /unknown CA.*\n.*--tls-ca/],
      [['-b', kafka.plain, '--tls'], /TLS handshake.*\n.*remove --tls/],
      [['-b', kafka.mutualTls, ...ca], /client certificate.*\n.*--tls-cert and --tls-key/],
      [['-b', kafka.sasl], /closed the connection.*\n.*--sasl and --sasl-user/],
      [['-b', kafka.sasl, ...wrong], /rejected user alice.*\n +Check the user name, password/],
    ];
    for (const [args, expected] of cases) {
      const { status, err } = await brokers(...args);
      assert.match(err, expected, args.join(' '));
      assert.equal(status, 5, err);
    }
  });

  secured('doctor diagnoses each misconfiguration', async (kafka) => {
    const wrong = ['--sasl', 'plain', '--sasl-user', 'alice', '--sasl-password', 'wrong'];
    const cases: readonly (readonly [readonly string[], RegExp])[] = [
      [['-b', kafka.tls], /✗ Kafka at [^\n]*speaks TLS\n +→ Add --tls/],
      [['-b', kafka.tls, '--tls'], /✗ TLS with [^\n]*rejected: its CA[^\n]*\n +→ Pass the CA certificate/],
      [
        ['-b', kafka.expiredTls, ...ca],
        /✗ TLS with [^\n]*it has expired[^\n]*\n +→ Renew the broker's certificate/,
      ],
      [
        ['-b', kafka.tls.replace('localhost', '127.0.0.1'), ...ca],
        /✗ TLS with [^\n]*different host name[^\n]*\n[^\n]*--tls-server-name/,
      ],
      [
        ['-b', kafka.mutualTls, ...ca],
        /✗ Kafka at [^\n]*closed[^\n]*\n +→ The broker requires a client certificate/,
      ],
      [['-b', kafka.sasl], /✗ metadata[^\n]*closed[^\n]*\n[^\n]*--sasl and --sasl-user/],
      [
        ['-b', kafka.plain, ...wrong],
        /✗ authentication and metadata[^\n]*does not use SASL[^\n]*\n +→ Remove --sasl and --sasl-user/,
      ],
      [['-b', kafka.plain, '--tls'], /✗ TLS with [^\n]*without TLS\n +→ Omit --tls/],
      [
        ['-b', kafka.sasl, ...wrong],
        /✗ authentication and metadata[^\n]*\n +→ Check the user name, password/,
      ],
    ];
    for (const [args, expected] of cases) {
      const { status, out } = await moldau(['doctor', '--timeout', '5s', ...args]);
      assert.match(out, expected, args.join(' '));
      assert.equal(status, 1);
    }
  });
});
