import assert from 'node:assert/strict';
import { statSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { SecurityDirectory } from '@moldau/server/security-directory';
import { createTempDirectory } from '../../test-support/serve-process.ts';
import { readProfiles, writeProfiles } from '../profile/profile-store.ts';
import { formatConnectInstructions, writeAdminProfile } from './admin-profile.ts';

function prepareDirectory(t: TestContext): SecurityDirectory {
  const directory = new SecurityDirectory(createTempDirectory(t));
  directory.prepare(['localhost'], Date.now());
  return directory;
}

test('keeps user-added profiles across a restart', (t) => {
  const directory = prepareDirectory(t);
  const path = directory.file('profiles.json');
  writeAdminProfile(directory, 'localhost:9092');
  const { use, profiles } = readProfiles(path);
  assert.equal(use, 'admin');
  writeProfiles({ use: 'shop', profiles: { ...profiles, shop: { brokers: ['localhost:9092'] } } }, path);
  writeAdminProfile(directory, 'localhost:9093');
  const after = readProfiles(path);
  assert.equal(after.use, 'shop');
  assert.deepEqual(after.profiles.shop?.brokers, ['localhost:9092']);
  assert.deepEqual(after.profiles.admin?.brokers, ['localhost:9093']);
  writeFileSync(path, '{');
  writeAdminProfile(directory, 'localhost:9092');
  assert.deepEqual(Object.keys(readProfiles(path).profiles), ['admin']);
});

test('the connection instructions name the password file, not the password', (t) => {
  const directory = prepareDirectory(t);
  assert.ok(!formatConnectInstructions(directory, 'localhost:9092').includes(directory.password));
  assert.ok(
    formatConnectInstructions(directory, 'localhost:9092').includes(directory.file('admin.password')),
  );
});

test('names the schema registry only if it uses TLS, in a file that only the owner can read', (t) => {
  const directory = prepareDirectory(t);
  const path = directory.file('profiles.json');
  const write = (url: string) => {
    writeAdminProfile(directory, 'localhost:9092', url);
    return readProfiles(path).profiles.admin?.registry;
  };
  assert.deepEqual(write('https://0.0.0.0:8081'), { url: 'https://localhost:8081/', auth: 'kafka' });
  assert.equal(write('http://localhost:8081'), undefined);
  if (process.platform !== 'win32') assert.equal(statSync(path).mode & 0o777, 0o600);
});
