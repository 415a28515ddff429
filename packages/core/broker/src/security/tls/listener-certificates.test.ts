// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, type SecureVersion, type TLSSocket } from 'node:tls';
import { type Clock, type Disk, replaceFileAtomically } from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { createTestCa, type TestCertificate } from '@moldau/runtime/test-support';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import type { TlsConfig } from '../../config/tls-config.ts';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { createCa, issueCertificate } from './certificate-authority.ts';
import { loadCertificates } from './certificate-store.ts';
import { RELOAD_INTERVAL_MS, ListenerCertificates } from './listener-certificates.ts';

const ca = createTestCa();
const options = { skip: ca === undefined && 'needs openssl' };
const hasKeytool = spawnSync('keytool', ['-help'], { stdio: 'ignore' }).status === 0;

function tlsConfig(...overrides: string[]): TlsConfig {
  const { config, errors } = parseBrokerConfig('', ['listeners=SSL://:1', ...overrides]);
  assert.deepEqual(errors, []);
  return config.listeners[0]!.tls!;
}

const pem = ({ key, cert }: TestCertificate): Buffer => Buffer.from(key + cert);
const DAY_MS = 86_400_000;

test(
  'reloads changed files, and keeps the old certificates and warns once if they are invalid',
  options,
  async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const logged: string[] = [];
    await scheduler.run(
      (async () => {
        const disk: Disk = new SimulatedDisk({ scheduler });
        const write = (bytes: Buffer) => replaceFileAtomically(disk, '/store.pem', bytes);
        const sleep = (ms: number) => new Promise<void>((resolve) => scheduler.clock.setTimer(ms, resolve));
        await write(pem(ca!.sign('/CN=a')));
        const config = tlsConfig('ssl.keystore.type=PEM', 'ssl.keystore.location=/store.pem');
        const deps = { disk, clock: scheduler.clock, logger: recordingLogger(logged) };
        const certificates = await ListenerCertificates.open('SSL', () => config, deps);
        const first = certificates.context;
        await sleep(2 * RELOAD_INTERVAL_MS);
        assert.equal(certificates.context, first);
        await write(Buffer.from(ca!.sign('/CN=b').key + ca!.sign('/CN=b').cert));
        await sleep(3 * RELOAD_INTERVAL_MS);
        assert.equal(certificates.context, first);
        assert.equal(logged.filter((line) => line.includes('failed to reload')).length, 1, logged.join('\n'));
        await write(pem(ca!.sign('/CN=c')));
        await sleep(2 * RELOAD_INTERVAL_MS);
        assert.notEqual(certificates.context, first);
        certificates.close();
      })(),
    );
    assert.ok(logged.every((line) => !line.includes('PRIVATE')));
  },
);

test('warns once a day about a certificate near expiry', options, async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const logged: string[] = [];
  await scheduler.run(
    (async () => {
      const { cert, key } = ca!.sign('/CN=a', 9000);
      const config = tlsConfig(`ssl.keystore.certificate.chain=${cert}`, `ssl.keystore.key=${key}`);
      const { validUntilMs } = await loadCertificates(config, { keys: undefined, trusted: undefined });
      let nowMs = validUntilMs - 15 * DAY_MS;
      const { clock: real } = scheduler;
      const clock: Clock = {
        now: () => nowMs,
        monotonic: () => real.monotonic(),
        setTimer: (ms, callback) => real.setTimer(ms, callback),
        defer: (callback) => real.defer(callback),
      };
      const disk = new SimulatedDisk({ scheduler });
      const deps = { disk, clock, logger: recordingLogger(logged) };
      const certificates = await ListenerCertificates.open('SSL', () => config, deps);
      const warnings: number[] = [];
      for (let hours = 0; hours < 60; hours += 12) {
        await new Promise<void>((resolve) => real.setTimer(2 * RELOAD_INTERVAL_MS, resolve));
        warnings.push(logged.length);
        nowMs += DAY_MS / 2;
      }
      assert.deepEqual(warnings, [0, 0, 1, 1, 2]);
      assert.match(logged[0]!, /expires soon/);
      certificates.close();
    })(),
  );
});

test('counts a certificate as valid only until its own CA expires', async () => {
  const nowMs = Date.UTC(2030, 0, 1);
  const [issuer, other] = [
    createCa({ name: 'issuer', nowMs, days: 10 }),
    createCa({ name: 'other', nowMs, days: 1 }),
  ];
  const { key, certificate } = issueCertificate(issuer, { name: 'broker', nowMs, days: 90 });
  const config = tlsConfig('ssl.keystore.location=/keys.pem', 'ssl.truststore.location=/trusted.pem');
  const validDays = async (chain: string, trusted: string): Promise<number> => {
    const files = { keys: Buffer.from(key + certificate + chain), trusted: Buffer.from(trusted) };
    return ((await loadCertificates(config, files)).validUntilMs - nowMs) / DAY_MS;
  };
  assert.equal(await validDays('', other.certificate + issuer.certificate), 10);
  assert.equal(await validDays(issuer.certificate, other.certificate), 10);
  assert.equal(await validDays('', other.certificate), 90);
});

test('loads a PKCS12 keystore, and rejects invalid stores without leaking secrets', options, async () => {
  const own = ca!.sign('/CN=a');
  const type = 'ssl.keystore.type=PKCS12';
  const config = tlsConfig(type, 'ssl.keystore.location=/s.p12', 'ssl.keystore.password=planted');
  const trusted = undefined;
  const keys = ca!.toPkcs12(own, 'planted');
  const { validUntilMs } = await loadCertificates(config, { keys, trusted });
  assert.ok(validUntilMs > Date.now());
  const assertRejected = (invalid: Uint8Array, expected: RegExp): Promise<void> =>
    assert.rejects(loadCertificates(config, { keys: invalid, trusted }), (error: Error) => {
      assert.match(error.message, expected);
      assert.doesNotMatch(`${error.stack}${JSON.stringify(error)}`, /planted|PRIVATE KEY-----\n/);
      return true;
    });
  await assertRejected(ca!.toPkcs12(own, 'another'), /s\.p12 cannot be used/);
  await assertRejected(
    Buffer.from([0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 9]),
    /s\.p12 cannot be read as a Java keystore/,
  );
  await assertRejected(Buffer.from(own.cert), /must contain a private key/);
});

test(
  'loads keystores and truststores created by keytool',
  { skip: !hasKeytool && 'needs keytool' },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'moldau-jks-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const password = ['-storepass', 'planted'];
    const keytool = (...args: string[]): void => {
      execFileSync('keytool', ['-J-XX:TieredStopAtLevel=1', ...args, ...password, '-noprompt'], {
        cwd: directory,
        stdio: 'ignore',
      });
    };
    for (const [algorithm, type] of [
      ['RSA', 'JKS'],
      ['EC', 'JKS'],
      ['RSA', 'PKCS12'],
    ] as const) {
      const [own, trusted] = [`${algorithm}-${type}-keys`, `${algorithm}-${type}-trusted`];
      const store = ['-storetype', type, '-keypass', 'planted'];
      keytool(
        '-genkeypair',
        '-alias',
        'a',
        '-keyalg',
        algorithm,
        ...(algorithm === 'RSA' ? ['-keysize', '2048'] : []),
        '-dname',
        'CN=a',
        '-keystore',
        own,
        ...store,
      );
      keytool('-exportcert', '-alias', 'a', '-keystore', own, '-file', 'a.der');
      keytool('-importcert', '-alias', 'ca', '-file', 'a.der', '-keystore', trusted, '-storetype', type);
      const config = tlsConfig(
        ...['ssl.keystore', 'ssl.truststore'].flatMap((name) => [
          `${name}.location=/s`,
          `${name}.password=planted`,
        ]),
      );
      const files = {
        keys: readFileSync(join(directory, own)),
        trusted: readFileSync(join(directory, trusted)),
      };
      assert.ok((await loadCertificates(config, files)).validUntilMs > Date.now(), own);
      await assert.rejects(loadCertificates(config, { ...files, trusted: files.trusted.subarray(0, 90) }), {
        name: 'CertificateError',
      });
    }
  },
);

/** Runs `use` with a client that has completed a TLS handshake with a default listener. */
async function withClient(
  maxVersion: SecureVersion,
  use: (client: TLSSocket) => Promise<void>,
): Promise<void> {
  const config = tlsConfig('ssl.keystore.type=PEM', 'ssl.keystore.location=/store.pem');
  const { context } = await loadCertificates(config, {
    keys: pem(ca!.sign('/CN=server')),
    trusted: undefined,
  });
  const silent = { data: () => {}, drain: () => {}, closed: () => {} };
  const listener = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0 }, () => silent, {
    context: () => context,
    clientAuth: 'none',
  });
  const client = connect({ ...listener.address, ca: ca!.cert, maxVersion });
  try {
    await once(client, 'secureConnect');
    await use(client);
  } finally {
    client.destroy();
    await listener.close();
  }
}

test('rejects TLS 1.2 renegotiation', options, () =>
  withClient('TLSv1.2', async (client) => {
    const outcome = await new Promise<string>((resolve) => {
      client.on('error', (error) => resolve(error.message));
      client.renegotiate({}, () => resolve('renegotiated'));
    });
    assert.match(outcome, /no renegotiation/);
  }),
);

test('prefers AES-128 over the cipher order of the client', options, async () => {
  const chosen: string[] = [];
  for (const version of ['TLSv1.2', 'TLSv1.3'] as const)
    await withClient(version, async (client) => void chosen.push(client.getCipher().name));
  assert.deepEqual(chosen, ['ECDHE-ECDSA-AES128-GCM-SHA256', 'TLS_AES_128_GCM_SHA256']);
});

test('reloads a separate key file once it matches the certificate file', options, async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  await scheduler.run(
    (async () => {
      const disk: Disk = new SimulatedDisk({ scheduler });
      const write = (path: string, text: string) =>
        replaceFileAtomically(disk, path, Buffer.from(text.trim()));
      const sleep = (ms: number) => new Promise<void>((resolve) => scheduler.clock.setTimer(ms, resolve));
      const [old, renewed] = [ca!.sign('/CN=a'), ca!.sign('/CN=b')];
      await write('/tls.crt', old.cert);
      await write('/tls.key', old.key);
      const config = tlsConfig('ssl.keystore.location=/tls.crt', 'moldau.ssl.keystore.key.location=/tls.key');
      const deps = { disk, clock: scheduler.clock, logger: recordingLogger([]) };
      const certificates = await ListenerCertificates.open('SSL', () => config, deps);
      const first = certificates.context;
      await write('/tls.crt', renewed.cert);
      await sleep(2 * RELOAD_INTERVAL_MS);
      assert.equal(certificates.context, first);
      await write('/tls.key', renewed.key);
      await sleep(2 * RELOAD_INTERVAL_MS);
      assert.notEqual(certificates.context, first);
      certificates.close();
    })(),
  );
});
