import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { ScramMechanism } from '../../metadata-image/credentials.ts';
import { saltedPassword, toScramCredential } from '../scram-credentials.ts';
import { HttpAuthenticator } from './http-authenticator.ts';

const salt = Buffer.from('salt');
const added = [
  { mechanism: ScramMechanism.SCRAM_SHA_256, saltedPassword: pbkdf2Sync('old', salt, 1, 32, 'sha256') },
  { mechanism: ScramMechanism.SCRAM_SHA_512, saltedPassword: pbkdf2Sync('pencil', salt, 1, 64, 'sha512') },
].map((part) => toScramCredential({ name: 'ada', iterations: 1, salt, ...part }));

function createFixture(configs: readonly string[], jwks = '') {
  const { config, errors } = parseBrokerConfig('', ['listeners=SASL_PLAINTEXT://:0', ...configs], {});
  assert.deepEqual(errors, []);
  const state = {
    image: applyChanges(emptyImage(), [{ kind: 'scram-credentials-changed', added, removed: [] }]),
    audited: [] as string[],
  };
  const authenticator = new HttpAuthenticator(config.listeners[0]!.sasl!, {
    clock: new NodeClock({ keepAlive: true }),
    random: new SeededRandom(1),
    logger: recordingLogger([]),
    audit: { authenticationFailed: ({ clientHost }, what) => state.audited.push(`${clientHost} ${what}`) },
    image: () => state.image,
    readUrl: async () => jwks,
    failureDelayMs: () => 0,
  });
  return {
    state,
    basic: (user: string, password: string) =>
      authenticator.authenticate({ scheme: 'basic', user, password }, '::1'),
    bearer: (token: string) => authenticator.authenticate({ scheme: 'bearer', token }, '::1'),
  };
}

test('accepts only the password of an enabled SCRAM mechanism, and audits each failure', async () => {
  const { state, basic, bearer } = createFixture(['sasl.enabled.mechanisms=SCRAM-SHA-512']);
  assert.equal(await basic('ada', 'pencil'), 'ada');
  for (const attempt of [basic('ada', 'old'), basic('eve', 'pencil'), basic('', ''), bearer('token')])
    assert.equal(await attempt, undefined);
  assert.deepEqual(state.audited, Array(4).fill('::1 listener HTTP'));
});

test('rejects a user that is deleted while its password is being hashed', async () => {
  const { state, basic } = createFixture(['sasl.enabled.mechanisms=SCRAM-SHA-512']);
  const attempt = basic('ada', 'pencil');
  state.image = emptyImage();
  assert.equal(await attempt, undefined);
});

test('checks the new credential if it is replaced while the password is being hashed', async () => {
  for (const [password, expected] of [
    ['pencil', 'ada'],
    ['new', undefined],
  ] as const) {
    const { state, basic } = createFixture(['sasl.enabled.mechanisms=SCRAM-SHA-512']);
    const salting = { mechanism: ScramMechanism.SCRAM_SHA_512, iterations: 4096, salt: Buffer.from('other') };
    const salted = await saltedPassword(password, salting, false);
    const credential = toScramCredential({ name: 'ada', ...salting, saltedPassword: salted });
    const attempt = basic('ada', 'pencil');
    state.image = applyChanges(state.image, [
      { kind: 'scram-credentials-changed', added: [credential], removed: [] },
    ]);
    assert.equal(await attempt, expected);
  }
});

test('ignores stored credentials if PLAIN has static users and SCRAM is disabled', async () => {
  const { basic } = createFixture([
    'sasl.enabled.mechanisms=PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="pen";',
  ]);
  assert.deepEqual([await basic('bob', 'pen'), await basic('ada', 'old')], ['bob', undefined]);
});

test('accepts a JWT for the expected audience if OAUTHBEARER is enabled', async () => {
  const { publicKey, privateKey } = await generateKeyPair('ES256');
  const { basic, bearer } = createFixture(
    [
      'sasl.enabled.mechanisms=OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url=https://id.example/keys',
      'sasl.oauthbearer.expected.issuer=id',
      'sasl.oauthbearer.expected.audience=kafka',
    ],
    JSON.stringify({ keys: [await exportJWK(publicKey)] }),
  );
  const sign = (aud: string): Promise<string> =>
    new SignJWT({ sub: 'ada', iss: 'id', aud })
      .setProtectedHeader({ alg: 'ES256' })
      .setExpirationTime('1h')
      .sign(privateKey);
  assert.equal(await bearer(await sign('kafka')), 'ada');
  assert.equal(await bearer(await sign('other')), undefined);
  assert.equal(await basic('ada', 'old'), undefined);
});
