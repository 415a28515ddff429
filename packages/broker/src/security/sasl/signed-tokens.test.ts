import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { exportJWK, generateKeyPair, SignJWT, type JWTPayload } from 'jose';
import { recordingLogger } from '../../testing/recording-logger.ts';
import { oauthBearerExchange } from './oauth-bearer.ts';
import { SignedTokens } from './signed-tokens.ts';

const SETTINGS = {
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

async function start() {
  const clock = new SimulatedClock();
  const logged: string[] = [];
  const place = { keys: [] as Key[], reads: 0, down: false };
  const readUrl = async (): Promise<string> => {
    place.reads += 1;
    if (place.down) throw new Error('endpoint unavailable');
    return JSON.stringify({ keys: place.keys.map(({ published }) => published) });
  };
  const tokens = new SignedTokens(SETTINGS, { clock, readUrl, logger: recordingLogger(logged) });
  const seconds = () => Math.floor(clock.now() / 1000);
  const sign = (key: Key, claims: JWTPayload = {}): Promise<string> =>
    new SignJWT({ sub: 'al', iss: 'https://issuer', aud: 'kafka', exp: seconds() + 60, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid: key.kid })
      .sign(key.privateKey);
  return { clock, logged, place, tokens, sign, seconds };
}

test('accepts a valid JWT and rejects forged, expired and wrongly addressed ones', async () => {
  const { place, tokens, sign, seconds, logged } = await start();
  const [own, strange] = [await newKey('1'), await newKey('1')];
  place.keys = [own];
  const token = await sign(own);
  assert.deepEqual(await tokens.check(token), { user: 'al', untilMs: (seconds() + 60) * 1000 });
  assert.ok(await tokens.check(await sign(own, { exp: seconds() - 20 })), 'within the allowed clock skew');
  const [header, payload] = token.split('.');
  const none = Buffer.from('{"alg":"none"}').toString('base64url');
  for (const wrong of [
    await sign(strange),
    await sign(own, { exp: seconds() - 40 }),
    await sign(own, { iss: 'https://another' }),
    await sign(own, { aud: 'others' }),
    await sign(own, { sub: ' ' }),
    await sign(own, { exp: undefined as never }),
    `${none}.${payload}.`,
    `${header}.${payload}.`,
    token.slice(0, -9),
    'x',
  ])
    assert.equal(await tokens.check(wrong), undefined, wrong);
  assert.ok(logged.every((line) => !line.includes(payload!)));
});

test('refetches the JWKS for a new key, rate-limits unknown key IDs, and keeps the keys if the endpoint fails', async () => {
  const { clock, place, tokens, sign } = await start();
  const [first, second] = [await newKey('1'), await newKey('2')];
  place.keys = [first];
  assert.ok(await tokens.check(await sign(first)));
  clock.advance(SETTINGS.retryMs);
  place.keys = [first, second];
  assert.ok(await tokens.check(await sign(second)));
  assert.equal(place.reads, 2);
  for (let i = 0; i < 5; i++) assert.equal(await tokens.check(await sign(await newKey(`x${i}`))), undefined);
  assert.equal(place.reads, 2);
  place.down = true;
  clock.advance(SETTINGS.refreshMs);
  assert.ok(await tokens.check(await sign(second)));
  assert.equal(place.reads, 3);
});

test('the OAUTHBEARER exchange follows RFC 7628 and reports invalid tokens as Kafka does', async () => {
  const said = async (...messages: string[]): Promise<string[]> => {
    const exchange = oauthBearerExchange(async (token) =>
      token === 'good' ? { user: 'al', untilMs: 7 } : undefined,
    );
    const answers: string[] = [];
    for (const message of messages) {
      const step = await exchange.next(Buffer.from(message));
      answers.push(
        `${step.kind} ${step.kind === 'refused' ? step.reason : Buffer.from(step.answer).toString()}`,
      );
    }
    return answers;
  };
  assert.deepEqual(await said('n,,\x01auth=Bearer good\x01\x01'), ['accepted ']);
  assert.deepEqual(await said('n,a=al,\x01auth=Bearer good\x01traceId=1\x01\x01'), ['accepted ']);
  assert.deepEqual(await said('n,,\x01auth=Bearer bad\x01\x01', '\x01'), [
    'challenge {"status":"invalid_token"}',
    'rejected {"status":"invalid_token"}',
  ]);
  assert.match((await said('n,a=bo,\x01auth=Bearer good\x01\x01'))[0]!, /authorization id \(bo\)/);
  assert.deepEqual(await said('n,,auth=Bearer good'), ['rejected undefined']);
});
