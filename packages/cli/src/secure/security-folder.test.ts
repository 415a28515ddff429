import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { readProfiles, writeProfiles } from '../profile/profile-store.ts';
import { howToConnect, writeConnectFiles } from './connect-files.ts';
import { BROKER_DAYS, hostsOf, ownHosts, RENEWED_DAYS_BEFORE, SecurityFolder } from './security-folder.ts';

const NOW = Date.UTC(2026, 11, 20);
const DAY_MS = 86_400_000;
const HOSTS = ['localhost', '127.0.0.1', '::1'];

function prepared(t: TestContext): SecurityFolder {
  const data = mkdtempSync(join(tmpdir(), 'moldau-secure-'));
  t.after(() => rmSync(data, { recursive: true }));
  const folder = new SecurityFolder(data);
  assert.equal(folder.prepare(HOSTS, NOW), true);
  return folder;
}

test('makes secret files accessible only to the owner', { skip: process.platform === 'win32' }, (t) => {
  const folder = prepared(t);
  writeConnectFiles(folder, 'localhost:9092');
  const mode = (path: string): string => (statSync(path).mode & 0o777).toString(8);
  assert.equal(mode(folder.path), '700');
  const others = readdirSync(folder.path).filter((name) => mode(folder.file(name)) !== '600');
  assert.deepEqual(others, ['ca.pem'], 'only the CA certificate is world-readable');
  assert.doesNotMatch(readFileSync(folder.file('ca.pem'), 'utf8'), /PRIVATE/);
});

test('keeps the CA, certificate and password on a second startup', (t) => {
  const folder = prepared(t);
  const contents = (): string[] =>
    readdirSync(folder.path).map((name) => readFileSync(folder.file(name), 'utf8'));
  const before = contents();
  assert.equal(folder.prepare(HOSTS, NOW + DAY_MS), false);
  assert.deepEqual(contents(), before);
});

test('renews a certificate near expiry with the same CA and hosts', (t) => {
  const folder = prepared(t);
  const { authority, certificate } = folder;
  const worn = NOW + (BROKER_DAYS - RENEWED_DAYS_BEFORE) * DAY_MS;
  assert.equal(folder.renew([], worn - 1), false);
  assert.equal(folder.renew([], worn + 1), true);
  assert.notEqual(folder.certificate.serialNumber, certificate.serialNumber);
  assert.deepEqual(hostsOf(folder.certificate), HOSTS);
  assert.deepEqual(folder.authority, authority);
});

test('reissues the certificate for a new host name and keeps the existing names', (t) => {
  const folder = prepared(t);
  assert.equal(folder.renew(['localhost'], NOW), false);
  assert.equal(folder.renew(['kafka.example'], NOW), true);
  assert.deepEqual(hostsOf(folder.certificate), [...HOSTS, 'kafka.example']);
});

test('lists local hosts without duplicates or wildcard addresses', () => {
  const hosts = ownHosts('0.0.0.0', 'Kafka.example', '0:0:0:0:0:0:0:1');
  assert.ok(['localhost', '127.0.0.1', '::1', 'kafka.example'].every((host) => hosts.includes(host)));
  assert.ok(!hosts.includes('0.0.0.0'));
  assert.equal(new Set(hosts).size, hosts.length);
});

test('keeps user-added profiles across a restart', (t) => {
  const folder = prepared(t);
  const path = folder.file('profiles.json');
  writeConnectFiles(folder, 'localhost:9092');
  const { use, profiles } = readProfiles(path);
  assert.equal(use, 'admin');
  writeProfiles({ use: 'shop', profiles: { ...profiles, shop: { brokers: ['localhost:9092'] } } }, path);
  writeConnectFiles(folder, 'localhost:9093');
  const after = readProfiles(path);
  assert.equal(after.use, 'shop');
  assert.deepEqual(after.profiles.shop?.brokers, ['localhost:9092']);
  assert.deepEqual(after.profiles.admin?.brokers, ['localhost:9093']);
  writeFileSync(path, '{');
  writeConnectFiles(folder, 'localhost:9092');
  assert.deepEqual(Object.keys(readProfiles(path).profiles), ['admin']);
});

test('the connection instructions contain no password', (t) => {
  const folder = prepared(t);
  assert.ok(!howToConnect(folder, 'localhost:9092').includes(folder.password));
});
