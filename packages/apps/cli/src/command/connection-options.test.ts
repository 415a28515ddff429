import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ProfileFile } from '../profile/profile-store.ts';
import { resolveConnectionConfig, type ConnectionOptions } from './connection-options.ts';

const PROFILES: ProfileFile = {
  use: 'home',
  profiles: {
    home: { brokers: ['home:9092'] },
    prod: {
      brokers: ['prod:9093'],
      tls: { ca: '/ca.pem' },
      sasl: { mechanism: 'PLAIN', user: 'me', passwordEnv: 'SECRET' },
    },
  },
};

const resolveConfig = (
  options: ConnectionOptions,
  environment: Record<string, string> = {},
  profiles: ProfileFile = PROFILES,
): ReturnType<typeof resolveConnectionConfig> =>
  resolveConnectionConfig(options, {
    environment,
    profiles: () => profiles,
    readFile: (path) => `content of ${path}`,
  });

test('picks brokers from --brokers, --profile, MOLDAU_BROKERS, MOLDAU_PROFILE, the default profile, then localhost', () => {
  const brokers = { brokers: ['option:1'] };
  const environment = { MOLDAU_BROKERS: 'env, env2:2', MOLDAU_PROFILE: 'prod', SECRET: 's' };
  assert.deepEqual(resolveConfig(brokers, environment).brokers, ['option:1']);
  assert.deepEqual(resolveConfig({ profile: 'prod' }, environment).brokers, ['prod:9093']);
  assert.deepEqual(resolveConfig({}, environment).brokers, ['env:9092', 'env2:2']);
  assert.deepEqual(resolveConfig({}, { MOLDAU_PROFILE: 'prod', SECRET: 's' }).brokers, ['prod:9093']);
  assert.deepEqual(resolveConfig({}).brokers, ['home:9092']);
  assert.deepEqual(resolveConfig({}, {}, { profiles: {} }).brokers, ['localhost:9092']);
});

test("sends a profile's password only to that profile's brokers", () => {
  const environment = { MOLDAU_PROFILE: 'prod', SECRET: 's' };
  assert.equal(resolveConfig({}, environment).sasl?.secret(), 's');
  assert.equal(resolveConfig({ brokers: ['other:1'] }, environment).sasl, undefined);
  assert.equal(resolveConfig({ brokers: ['other:1'], profile: 'prod' }, environment).sasl?.username, 'me');
});

test('options override the profile, and referenced files are read', () => {
  const found = resolveConfig({
    profile: 'prod',
    saslUser: 'you',
    saslPasswordFile: '/p',
    tlsServerName: 'x',
  });
  assert.equal(found.sasl?.username, 'you');
  assert.equal(found.sasl.secret(), 'content of /p');
  assert.deepEqual(found.tls, { ca: 'content of /ca.pem', servername: 'x' });
});

test('rejects invalid combinations with an actionable message', () => {
  const invalidCases: readonly (readonly [ConnectionOptions, RegExp])[] = [
    [{ profile: 'none' }, /no profile none/],
    [{ profile: 'prod' }, /SECRET is not set/],
    [{ saslUser: 'me' }, /needs --sasl/],
    [{ sasl: 'PLAIN' }, /needs --sasl-user/],
    [{ tlsCert: '/c' }, /both --tls-cert and --tls-key/],
  ];
  for (const [options, expected] of invalidCases) assert.throws(() => resolveConfig(options), expected);
  for (const brokers of ['a:99999', 'http://a:9092', 'a b', '::1', ','])
    assert.throws(() => resolveConfig({}, { MOLDAU_BROKERS: brokers }), /MOLDAU_BROKERS is invalid/, brokers);
});

test('sends the credentials of the environment only to the brokers of the environment', () => {
  const login = { MOLDAU_SASL_USER: 'api', MOLDAU_SASL_PASSWORD: 's', MOLDAU_TLS_CA: '/env.pem' };
  const environment = { ...login, MOLDAU_BROKERS: 'env' };
  const { sasl, tls } = resolveConfig({}, environment);
  assert.deepEqual([sasl?.username, sasl?.secret(), tls], ['api', 's', { ca: 'content of /env.pem' }]);
  assert.equal(resolveConfig({ brokers: ['other:1'] }, environment).sasl, undefined);
  assert.equal(resolveConfig({}, login).sasl, undefined);
});
