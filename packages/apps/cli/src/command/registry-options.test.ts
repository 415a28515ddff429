import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Profile } from '../profile/profile-store.ts';
import { type RegistryOptions, resolveRegistryConfig } from './registry-options.ts';

const KAFKA = {
  tls: { ca: '/ca.pem', insecure: true },
  sasl: { mechanism: 'PLAIN', user: 'me', password: 'kafka' },
} as const;
const PROFILES: Readonly<Record<string, Profile>> = {
  local: { brokers: ['localhost:9092'], ...KAFKA },
  bare: { brokers: ['prod:9093'], ...KAFKA },
  prod: {
    brokers: ['prod:9093'],
    ...KAFKA,
    registry: { url: 'https://prod', user: 'key', passwordFile: '/secret' },
  },
  moldau: { brokers: ['prod:9093'], ...KAFKA, registry: { url: 'https://moldau', auth: 'kafka' } },
};
const URL_IN_ENVIRONMENT = { MOLDAU_SCHEMA_REGISTRY_URL: 'http://env' };

const resolve = (options: RegistryOptions, environment: Record<string, string> = {}) =>
  resolveRegistryConfig(options, {
    environment,
    profiles: () => ({ profiles: PROFILES }),
    readFile: (path) => `content of ${path}`,
  });

test('picks the URL from --registry, --profile, the environment, the profile in use, then the local broker', () => {
  assert.equal(resolve({ registry: 'http://flag', profile: 'prod' }, URL_IN_ENVIRONMENT).url, 'http://flag');
  assert.equal(resolve({ profile: 'prod' }, URL_IN_ENVIRONMENT).url, 'https://prod');
  assert.equal(resolve({}, { ...URL_IN_ENVIRONMENT, MOLDAU_PROFILE: 'prod' }).url, 'http://env');
  assert.equal(resolve({}, { MOLDAU_PROFILE: 'prod' }).url, 'https://prod');
  assert.equal(resolve({}).url, 'http://127.0.0.1:9080/schema-registry');
});

test('does not use the local registry for other brokers', () => {
  for (const options of [{ profile: 'bare' }, { brokers: ['localhost:19092'] }])
    assert.throws(() => resolve(options), /No schema registry is configured/);
  assert.throws(() => resolve({ brokers: ['other:9092'] }, { MOLDAU_PROFILE: 'prod' }), /No schema registry/);
});

test('sends the Kafka credentials only on request, and only to a named registry', () => {
  for (const config of [
    resolve({ profile: 'local' }),
    resolve({ profile: 'bare', registry: 'https://other' }),
    resolve({ registry: 'https://other' }, { MOLDAU_PROFILE: 'moldau' }),
    resolve({}, { ...URL_IN_ENVIRONMENT, MOLDAU_PROFILE: 'moldau' }),
  ])
    assert.deepEqual([config.auth, config.tls], [undefined, undefined]);
  assert.throws(() => resolve({ profile: 'local', registryAuth: 'kafka' }), /needs a registry URL/);
  const { auth, tls } = resolve({ profile: 'moldau' });
  assert.deepEqual([auth, tls], [{ username: 'me', password: 'kafka' }, { ca: 'content of /ca.pem' }]);
});

test("sends a profile's registry password only to that profile's registry", () => {
  assert.deepEqual(resolve({ profile: 'prod' }).auth, { username: 'key', password: 'content of /secret' });
  assert.equal(resolve({ registry: 'https://other' }, { MOLDAU_PROFILE: 'prod' }).auth, undefined);
});

test('reads the password or token from the named source', () => {
  const environment = { MOLDAU_SCHEMA_REGISTRY_PASSWORD: 'default', OTHER: 'other' };
  assert.deepEqual(resolve({ registryUser: 'a' }, environment).auth, { username: 'a', password: 'default' });
  assert.deepEqual(resolve({ profile: 'prod', registryPasswordEnv: 'OTHER' }, environment).auth, {
    username: 'key',
    password: 'other',
  });
  assert.equal(
    (resolve({ registryAuth: 'bearer' }, environment).auth as { token: () => string }).token(),
    'default',
  );
  assert.throws(() => resolve({ registryUser: 'a' }), /MOLDAU_SCHEMA_REGISTRY_PASSWORD is not set/);
  assert.throws(() => resolve({ registryPasswordEnv: 'OTHER' }, environment), /needs --registry-user/);
});

test('rejects an invalid URL without printing it', () => {
  assert.throws(() => resolve({ registry: 'me:secret@host' }), {
    message: 'The schema registry URL is invalid.',
  });
});
