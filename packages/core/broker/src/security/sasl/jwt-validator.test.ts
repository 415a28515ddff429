import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { exportJWK, generateKeyPair, SignJWT, type JWTPayload } from 'jose';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { oauthBearerExchange } from './oauth-bearer.ts';
import { JwtValidator } from './jwt-validator.ts';

const CONFIG = {
  keysUrl: 'https://keys',
  refreshMs: 3_600_000,
  retryMs: 10_000,
  expectedIssuer: 'https://issuer',
  expectedAudience: ['kafka'],
  clockSkewSeconds: 30,
  userClaim: 'sub',
};

interface Key {
  readonly kid: string;
  readonly privateKey: CryptoKey;
  readonly published: object;
}

async function newKey(kid: string): Promise<Key> {
  const { privateKey, publicKey } = await generateKeyPair('ES256');
  return { kid, privateKey, published: { ...(await exportJWK(publicKey)), kid, alg: 'ES256' } };
}

async function setUp(config = CONFIG) {
  const clock = new SimulatedClock();
  const logged: string[] = [];
  const endpoint = { keys: [] as Key[], reads: 0, down: false };
  const readUrl = async (): Promise<string> => {
    endpoint.reads += 1;
    await setImmediate();
    if (endpoint.down) throw new Error('endpoint unavailable');
    return JSON.stringify({ keys: endpoint.keys.map(({ published }) => published) });
  };
  const validator = new JwtValidator(config, { clock, readUrl, logger: recordingLogger(logged) });
  const seconds = () => Math.floor(clock.now() / 1000);
  const sign = (key: Key, claims: JWTPayload = {}): Promise<string> =>
    new SignJWT({ sub: 'al', iss: 'https://issuer', aud: 'kafka', exp: seconds() + 60, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid: key.kid })
      .sign(key.privateKey);
  return { clock, logged, endpoint, validator, sign, seconds };
}

test('accepts a valid JWT and rejects forged, expired and wrongly addressed ones', async () => {
  const { endpoint, validator, sign, seconds, logged } = await setUp();
  const [trusted, untrusted] = [await newKey('1'), await newKey('1')];
  endpoint.keys = [trusted];
  const token = await sign(trusted);
  assert.deepEqual(await validator.validate(token), { user: 'al', expiresAtMs: (seconds() + 60) * 1000 });
  assert.ok(
    await validator.validate(await sign(trusted, { exp: seconds() - 20 })),
    'within the allowed clock skew',
  );
  const [header, payload] = token.split('.');
  const none = Buffer.from('{"alg":"none"}').toString('base64url');
  for (const invalid of [
    await sign(untrusted),
    await sign(trusted, { exp: seconds() - 40 }),
    await sign(trusted, { iss: 'https://another' }),
    await sign(trusted, { aud: 'others' }),
    await sign(trusted, { sub: ' ' }),
    await sign(trusted, { exp: undefined as never }),
    `${none}.${payload}.`,
    `${header}.${payload}.`,
    token.slice(0, -9),
    'x',
  ])
    assert.equal(await validator.validate(invalid), undefined, invalid);
  assert.ok(logged.every((line) => !line.includes(payload!)));
});

test('refetches the JWKS for a new key, rate-limits unknown key IDs, and keeps the keys if the endpoint fails', async () => {
  const { clock, endpoint, validator, sign } = await setUp();
  const [first, second] = [await newKey('1'), await newKey('2')];
  endpoint.keys = [first];
  assert.ok(await validator.validate(await sign(first)));
  clock.advance(CONFIG.retryMs);
  endpoint.keys = [first, second];
  assert.ok(await validator.validate(await sign(second)));
  assert.equal(endpoint.reads, 2);
  for (let i = 0; i < 5; i++)
    assert.equal(await validator.validate(await sign(await newKey(`x${i}`))), undefined);
  assert.equal(endpoint.reads, 2);
  endpoint.down = true;
  clock.advance(CONFIG.refreshMs);
  assert.ok(await validator.validate(await sign(second)));
  assert.equal(endpoint.reads, 3);
});

test('takes the user from the configured claim, also for logins that wait for the first JWKS', async () => {
  const { endpoint, validator, sign } = await setUp({ ...CONFIG, userClaim: 'email' });
  const key = await newKey('1');
  endpoint.keys = [key];
  const tokens = await Promise.all([{ email: 'bo' }, { email: 'cy' }, {}].map((claims) => sign(key, claims)));
  const results = await Promise.all(tokens.map(validator.validate));
  assert.deepEqual(
    results.map((result) => result?.user),
    ['bo', 'cy', undefined],
  );
});

test('the OAUTHBEARER exchange follows RFC 7628 and reports invalid tokens as Kafka does', async () => {
  const runExchange = async (...messages: string[]): Promise<string[]> => {
    const exchange = oauthBearerExchange(async (token) =>
      token === 'good' ? { user: 'al', expiresAtMs: 7 } : undefined,
    );
    const replies: string[] = [];
    for (const message of messages) {
      const step = await exchange.next(Buffer.from(message));
      replies.push(
        `${step.kind} ${step.kind === 'rejected' ? step.reason : Buffer.from(step.response).toString()}`,
      );
    }
    return replies;
  };
  assert.deepEqual(await runExchange('n,,\x01auth=Bearer good\x01\x01'), ['accepted ']);
  assert.deepEqual(await runExchange('n,a=al,\x01auth=Bearer good\x01traceId=1\x01\x01'), ['accepted ']);
  assert.deepEqual(await runExchange('n,,\x01auth=Bearer bad\x01\x01', '\x01'), [
    'challenge {"status":"invalid_token"}',
    'rejected {"status":"invalid_token"}',
  ]);
  assert.match((await runExchange('n,a=bo,\x01auth=Bearer good\x01\x01'))[0]!, /authorization id \(bo\)/);
  assert.deepEqual(await runExchange('n,,auth=Bearer good'), ['rejected undefined']);
});
