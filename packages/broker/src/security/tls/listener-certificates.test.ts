import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, type SecureVersion, type TLSSocket } from 'node:tls';
import type { Clock, Disk } from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node/node-network.ts';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';
import { replaceWhole } from '@moldau/runtime/small-files.ts';
import { testAuthority, type TestCertificate } from '@moldau/runtime/testing/test-certificates.ts';
import { brokerSettingsFrom } from '../../settings/broker-settings.ts';
import type { TlsSettings } from '../../settings/tls-settings.ts';
import { recordingLogger } from '../../testing/recording-logger.ts';
import { certificatesFrom } from './certificate-store.ts';
import { CHECK_MS, ListenerCertificates } from './listener-certificates.ts';

const authority = testAuthority();
const options = { skip: authority === undefined && 'needs openssl' };
const hasKeytool = spawnSync('keytool', ['-help'], { stdio: 'ignore' }).status === 0;

function settingsOf(...sets: string[]): TlsSettings {
  const { settings, problems } = brokerSettingsFrom('', ['listeners=SSL://:1', ...sets]);
  assert.deepEqual(problems, []);
  return settings.listeners[0]!.tls!;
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
        const write = (bytes: Buffer) => replaceWhole(disk, '/store.pem', bytes);
        const pass = (ms: number) => new Promise<void>((resolve) => scheduler.clock.setTimer(ms, resolve));
        await write(pem(authority!.sign('/CN=a')));
        const settings = settingsOf('ssl.keystore.type=PEM', 'ssl.keystore.location=/store.pem');
        const surroundings = { disk, clock: scheduler.clock, logger: recordingLogger(logged) };
        const certificates = await ListenerCertificates.open('SSL', () => settings, surroundings);
        const first = certificates.context;
        await pass(2 * CHECK_MS);
        assert.equal(certificates.context, first);
        await write(Buffer.from(authority!.sign('/CN=b').key + authority!.sign('/CN=b').cert));
        await pass(3 * CHECK_MS);
        assert.equal(certificates.context, first);
        assert.equal(logged.filter((line) => line.includes('failed to reload')).length, 1, logged.join('\n'));
        await write(pem(authority!.sign('/CN=c')));
        await pass(2 * CHECK_MS);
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
      const { cert, key } = authority!.sign('/CN=a', 9000);
      const settings = settingsOf(`ssl.keystore.certificate.chain=${cert}`, `ssl.keystore.key=${key}`);
      const { validUntilMs } = await certificatesFrom(settings, { keys: undefined, trusted: undefined });
      let nowMs = validUntilMs - 15 * DAY_MS;
      const { clock: real } = scheduler;
      const clock: Clock = {
        now: () => nowMs,
        monotonic: () => real.monotonic(),
        setTimer: (ms, callback) => real.setTimer(ms, callback),
        defer: (callback) => real.defer(callback),
      };
      const disk = new SimulatedDisk({ scheduler });
      const surroundings = { disk, clock, logger: recordingLogger(logged) };
      const certificates = await ListenerCertificates.open('SSL', () => settings, surroundings);
      const warnings: number[] = [];
      for (let hours = 0; hours < 60; hours += 12) {
        await new Promise<void>((resolve) => real.setTimer(2 * CHECK_MS, resolve));
        warnings.push(logged.length);
        nowMs += DAY_MS / 2;
      }
      assert.deepEqual(warnings, [0, 0, 1, 1, 2]);
      assert.match(logged[0]!, /expires soon/);
      certificates.close();
    })(),
  );
});

test('loads a PKCS12 keystore, and rejects invalid stores without leaking secrets', options, async () => {
  const own = authority!.sign('/CN=a');
  const type = 'ssl.keystore.type=PKCS12';
  const settings = settingsOf(type, 'ssl.keystore.location=/s.p12', 'ssl.keystore.password=planted');
  const trusted = undefined;
  const keys = authority!.store(own, 'planted');
  const { validUntilMs } = await certificatesFrom(settings, { keys, trusted });
  assert.ok(validUntilMs > Date.now());
  const refused = (wrong: Uint8Array, said: RegExp): Promise<void> =>
    assert.rejects(certificatesFrom(settings, { keys: wrong, trusted }), (error: Error) => {
      assert.match(error.message, said);
      assert.doesNotMatch(`${error.stack}${JSON.stringify(error)}`, /planted|PRIVATE KEY-----\n/);
      return true;
    });
  await refused(authority!.store(own, 'another'), /s\.p12 cannot be used/);
  await refused(
    Buffer.from([0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 9]),
    /s\.p12 cannot be read as a Java keystore/,
  );
  await refused(Buffer.from(own.cert), /must contain a private key/);
});

test(
  'loads keystores and truststores created by keytool',
  { skip: !hasKeytool && 'needs keytool' },
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'moldau-jks-'));
    t.after(() => rmSync(folder, { recursive: true }));
    const password = ['-storepass', 'planted'];
    const keytool = (...args: string[]): void => {
      execFileSync('keytool', [...args, ...password, '-noprompt'], { cwd: folder, stdio: 'ignore' });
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
        '-dname',
        'CN=a',
        '-keystore',
        own,
        ...store,
      );
      keytool('-exportcert', '-alias', 'a', '-keystore', own, '-file', 'a.der');
      keytool('-importcert', '-alias', 'ca', '-file', 'a.der', '-keystore', trusted, '-storetype', type);
      const settings = settingsOf(
        ...['ssl.keystore', 'ssl.truststore'].flatMap((name) => [
          `${name}.location=/s`,
          `${name}.password=planted`,
        ]),
      );
      const files = {
        keys: readFileSync(join(folder, own)),
        trusted: readFileSync(join(folder, trusted)),
      };
      assert.ok((await certificatesFrom(settings, files)).validUntilMs > Date.now(), own);
      await assert.rejects(certificatesFrom(settings, { ...files, trusted: files.trusted.subarray(0, 90) }), {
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
  const settings = settingsOf('ssl.keystore.type=PEM', 'ssl.keystore.location=/store.pem');
  const { context } = await certificatesFrom(settings, {
    keys: pem(authority!.sign('/CN=server')),
    trusted: undefined,
  });
  const silent = { data: () => {}, drain: () => {}, closed: () => {} };
  const listener = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0 }, () => silent, {
    context: () => context,
    clientAuth: 'none',
  });
  const client = connect({ ...listener.address, ca: authority!.cert, maxVersion });
  try {
    await once(client, 'secureConnect');
    await use(client);
  } finally {
    client.destroy();
    await listener.close();
  }
}

test(
  'rejects TLS 1.2 renegotiation',
  options,
  () =>
    withClient('TLSv1.2', async (client) => {
      const answer = await new Promise<string>((resolve) => {
        client.on('error', (error) => resolve(error.message));
        client.renegotiate({}, () => resolve('renegotiated'));
      });
      assert.match(answer, /no renegotiation/);
    }),
);

test('prefers AES-128 over the cipher order of the client', options, async () => {
  const chosen: string[] = [];
  for (const version of ['TLSv1.2', 'TLSv1.3'] as const)
    await withClient(version, async (client) => void chosen.push(client.getCipher().name));
  assert.deepEqual(chosen, ['ECDHE-ECDSA-AES128-GCM-SHA256', 'TLS_AES_128_GCM_SHA256']);
});
