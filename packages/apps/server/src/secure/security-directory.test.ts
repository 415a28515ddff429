import assert from 'node:assert/strict';
import fs, {
  chownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Logger } from '@moldau/broker/logger';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import type { BrokerHost } from '../brokers/broker-host.ts';
import { createSecureMode, writeClientConfigs } from './secure-mode.ts';
import {
  BROKER_CERT_VALIDITY_DAYS,
  getCertificateHosts,
  getLocalHosts,
  RENEW_BEFORE_EXPIRY_DAYS,
  SecurityDirectory,
} from './security-directory.ts';

const NOW = Date.UTC(2026, 11, 20);
const DAY_MS = 86_400_000;
const HOSTS = ['localhost', '127.0.0.1', '::1'];

function prepareDirectory(t: TestContext): SecurityDirectory {
  const data = mkdtempSync(join(tmpdir(), 'moldau-secure-'));
  t.after(() => rmSync(data, { recursive: true }));
  const directory = new SecurityDirectory(data);
  assert.equal(directory.prepare(HOSTS, NOW), true);
  return directory;
}

test('makes secret files accessible only to the owner', POSIX_ONLY, (t) => {
  const directory = prepareDirectory(t);
  writeClientConfigs(directory, 'localhost:9092');
  const mode = (path: string): string => (statSync(path).mode & 0o777).toString(8);
  assert.equal(mode(directory.path), '700');
  const others = readdirSync(directory.path).filter((name) => mode(directory.file(name)) !== '600');
  assert.deepEqual(others, ['ca.pem'], 'only the CA certificate is world-readable');
  assert.doesNotMatch(readFileSync(directory.file('ca.pem'), 'utf8'), /PRIVATE/);
});

test('keeps the CA, certificate and password on a second startup', (t) => {
  const directory = prepareDirectory(t);
  const contents = (): string[] =>
    readdirSync(directory.path).map((name) => readFileSync(directory.file(name), 'utf8'));
  const before = contents();
  assert.equal(directory.prepare(HOSTS, NOW + DAY_MS), false);
  assert.deepEqual(contents(), before);
});

test('renews a certificate near expiry with the same CA and hosts', (t) => {
  const directory = prepareDirectory(t);
  const { ca, certificate } = directory;
  const renewalTime = NOW + (BROKER_CERT_VALIDITY_DAYS - RENEW_BEFORE_EXPIRY_DAYS) * DAY_MS;
  assert.equal(directory.renew([], renewalTime - 1), false);
  assert.equal(directory.renew([], renewalTime + 1), true);
  assert.notEqual(directory.certificate.serialNumber, certificate.serialNumber);
  assert.deepEqual(getCertificateHosts(directory.certificate), HOSTS);
  assert.deepEqual(directory.ca, ca);
});

test('reissues the certificate for a new host name and keeps the existing names', (t) => {
  const directory = prepareDirectory(t);
  assert.equal(directory.renew(['localhost'], NOW), false);
  assert.equal(directory.renew(['kafka.example'], NOW), true);
  assert.deepEqual(getCertificateHosts(directory.certificate), [...HOSTS, 'kafka.example']);
});

test('keeps the token key when the CA is replaced', (t) => {
  const directory = prepareDirectory(t);
  const { ca, tokenKey } = directory;
  const next = directory.prepareNextCa(NOW);
  directory.activateNextCa(NOW);
  directory.removePreviousCa();
  assert.notEqual(directory.ca.key, ca.key);
  assert.deepEqual(directory.trustedCas.map(String), [String(next)]);
  assert.ok(directory.certificate.verify(next.publicKey));
  assert.equal(directory.tokenKey, tokenKey);
});

test("reissues the certificate after another broker's CA was copied in", (t) => {
  const [directory, other] = [prepareDirectory(t), prepareDirectory(t)];
  for (const name of ['ca.pem', 'ca.key']) directory.write(name, readFileSync(other.file(name), 'utf8'));
  directory.prepare(HOSTS, NOW);
  assert.ok(directory.certificate.verify(other.trustedCas[0]!.publicKey));
});

test('creates no CA if only the certificate or the key of the existing one is missing', (t) => {
  for (const name of ['ca.pem', 'ca.key']) {
    const directory = prepareDirectory(t);
    directory.remove(name);
    assert.throws(() => directory.prepare(HOSTS, NOW), /does not have both a CA in ca\.pem and its key/);
  }
});

test("gives a file that root writes to the directory's owner", { skip: process.getuid?.() !== 0 }, (t) => {
  const directory = prepareDirectory(t);
  chownSync(directory.path, 1234, 1234);
  directory.renew([], NOW, true);
  assert.equal(statSync(directory.file('broker.pem')).uid, 1234);
});

test(
  'starts on a full disk, even if the certificate is due for renewal',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const directory = prepareDirectory(t);
    t.mock.method(SecurityDirectory.prototype, 'write', () => writeFileSync('/dev/full', 'x'));
    const logged: string[] = [];
    const logger = { warn: ({ event }: { event: string }) => logged.push(event) } as unknown as Logger;
    const listen = { host: 'new.example', port: 9092 };
    const options = {
      data: dirname(directory.path),
      listen,
      advertise: undefined,
      clock: new SimulatedClock(),
    };
    const running = {
      addresses: [],
      ensureUser: async () => 'exists',
      authenticate: async () => 'admin',
      recordIdentity: async () => {},
    };
    await createSecureMode({ ...options, logger }).onStarted(running as unknown as BrokerHost);
    assert.match(logged.join(), /tls\.client_configs_outdated/);
  },
);

test('warns if admin.password is wrong or empty, and never stores an empty password', async (t) => {
  const directory = prepareDirectory(t);
  const start = async (text: string): Promise<string[]> => {
    directory.write('admin.password', text);
    const logged: string[] = [];
    const logger = { warn: ({ event }: { event: string }) => logged.push(event) } as unknown as Logger;
    const running = {
      addresses: [],
      ensureUser: async (_name: string, password: string) =>
        password === '' ? assert.fail('stored') : 'exists',
      authenticate: async ({ password }: { password: string }) =>
        password === 'right' ? 'admin' : undefined,
      recordIdentity: async () => {},
    };
    const listen = { host: 'localhost', port: 9092 };
    const options = { data: dirname(directory.path), listen, advertise: undefined, logger };
    await createSecureMode({ ...options, clock: new SimulatedClock() }).onStarted(
      running as unknown as BrokerHost,
    );
    return logged;
  };
  assert.deepEqual(await start('right\n'), []);
  for (const text of ['wrong\n', '']) assert.deepEqual(await start(text), ['auth.admin_password_mismatch']);
});

test('renews the certificate of a running broker within twelve hours of its renewal time', async (t) => {
  const directory = prepareDirectory(t);
  const clock = new SimulatedClock({ startMs: NOW });
  const running = {
    addresses: [],
    ensureUser: async () => 'created',
    recordIdentity: async () => {},
  } as unknown as BrokerHost;
  const listen = { host: 'localhost', port: 9092 };
  const logger = { info: () => {} } as unknown as Logger;
  const options = { data: dirname(directory.path), listen, advertise: undefined, clock, logger };
  await createSecureMode(options).onStarted(running);
  const { serialNumber } = directory.certificate;
  clock.advance((BROKER_CERT_VALIDITY_DAYS - RENEW_BEFORE_EXPIRY_DAYS - 1) * DAY_MS);
  assert.equal(directory.certificate.serialNumber, serialNumber);
  clock.advance(1.5 * DAY_MS);
  assert.notEqual(directory.certificate.serialNumber, serialNumber);
});

test('lists local hosts without duplicates or wildcard addresses', () => {
  const hosts = getLocalHosts('0.0.0.0', 'Kafka.example', '0:0:0:0:0:0:0:1');
  assert.ok(['localhost', '127.0.0.1', '::1', 'kafka.example'].every((host) => hosts.includes(host)));
  assert.ok(!hosts.includes('0.0.0.0'));
  assert.equal(new Set(hosts).size, hosts.length);
});

test('syncs the directory after its last new file, and syncs its parent', (t) => {
  const synced: number[] = [];
  t.mock.method(fs, 'fsyncSync', (fd: number) => void synced.push(fs.fstatSync(fd).ino));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const { path } = prepareDirectory(t);
  assert.equal(synced.at(-1), statSync(path).ino);
  assert(synced.includes(statSync(dirname(path)).ino));
});
