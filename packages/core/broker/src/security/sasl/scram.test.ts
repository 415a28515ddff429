import assert from 'node:assert/strict';
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
import type { SaslStep } from './exchange.ts';
import { scramExchange, type ScramUsers } from './scram.ts';

// RFC 7677, section 3: user "user", password "pencil".
const users: ScramUsers = {
  pepper: Buffer.from('pepper'),
  sampleCredential: () => ({ ...users.findCredential('user')!, iterations: 8192 }),
  findToken: async () => undefined,
  findCredential: (user) =>
    user === 'user'
      ? {
          user,
          mechanism: 1,
          iterations: 4096,
          salt: 'W22ZaJ0SNY7soEsUEjb6gQ==',
          storedKey: 'WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=',
          serverKey: 'wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=',
        }
      : undefined,
};
const NONCE = '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
const FIRST = 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO';
const CHALLENGE = `r=rOprNGfwEbeRWgbNEkqO${NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`;
const FINAL = `c=biws,r=rOprNGfwEbeRWgbNEkqO${NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`;

/** Returns the broker's reply to each message. */
async function runExchange(...messages: string[]): Promise<string[]> {
  const exchange = scramExchange('sha256', users, NONCE);
  const replies: string[] = [];
  for (const message of messages) {
    const step = await exchange.next(Buffer.from(message));
    replies.push(
      step.kind === 'rejected' ? (step.reason ?? 'rejected') : Buffer.from(step.response).toString(),
    );
  }
  return replies;
}

test('matches the example in RFC 7677', async () => {
  assert.deepEqual(await runExchange(FIRST, FINAL), [
    CHALLENGE,
    'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
  ]);
});

/** Runs an exchange in which the client knows the password, and signs whatever it sends. */
async function prove(
  first: string,
  { nonce = `x${NONCE}`, binding = 'biws', known = users } = {},
): Promise<SaslStep> {
  const exchange = scramExchange('sha256', known, NONCE);
  const challenge = await exchange.next(Buffer.from(first));
  assert(challenge.kind === 'challenge');
  const withoutProof = `c=${binding},r=${nonce}`;
  const salted = pbkdf2Sync('pencil', Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64'), 4096, 32, 'sha256');
  const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();
  const clientKey = hmac(salted, 'Client Key');
  const storedKey = createHash('sha256').update(clientKey).digest();
  const bare = first.slice(first.indexOf('n='));
  const signature = hmac(storedKey, `${bare},${Buffer.from(challenge.response).toString()},${withoutProof}`);
  const proof = Buffer.from(clientKey.map((byte, i) => byte ^ signature[i]!)).toString('base64');
  return exchange.next(Buffer.from(`${withoutProof},p=${proof}`));
}

test('accepts the repeated client nonce of old librdkafka versions', async () => {
  assert.equal((await prove('n,,n=user,r=x', { nonce: `xx${NONCE}` })).kind, 'accepted');
});

test('rejects a valid proof with another nonce, a channel binding or another authorization id', async () => {
  assert.equal((await prove('n,a=user,n=user,r=x')).kind, 'accepted');
  assert.equal((await prove('n,a=admin,n=user,r=x')).kind, 'rejected');
  assert.equal((await prove('n,,n=user,r=x', { nonce: `y${NONCE}` })).kind, 'rejected');
  assert.equal((await prove('n,,n=user,r=x', { binding: 'eSws' })).kind, 'rejected');
});

test("a token gives its owner's principal until it expires, and is not interchangeable with a user", async () => {
  const token = {
    id: 'id',
    owner: 'owner',
    requester: 'admin',
    renewers: [],
    issuedMs: 0,
    expiresMs: 5,
    maxMs: 9,
  };
  const credential = users.findCredential('user')!;
  const known = {
    ...users,
    findToken: async (id: string) => (id === 'id' ? { token, credential } : undefined),
  };
  const step = await prove('n,,n=id,r=x,tokenauth=true', { known });
  assert.partialDeepStrictEqual(step, { user: 'owner', expiresAtMs: 5, usesDelegationToken: true });
  for (const first of ['n,,n=id,r=x,tokenauth=false', 'n,,n=user,r=x,tokenauth=true'])
    assert.equal((await prove(first, { known })).kind, 'rejected', first);
});

test('rejects a modified, truncated or replayed proof', async () => {
  for (const invalid of [
    FINAL.replace('p=d', 'p=e'),
    FINAL.replace('dHzb', ''),
    FINAL.replace('c=biws', 'c=eSws'),
    FINAL.replace(NONCE, 'x'),
    FINAL.slice(0, 40),
    '',
  ])
    assert.equal((await runExchange(FIRST, invalid))[1], 'rejected', invalid);
  for (const first of ['', 'y,,n=user,r=x', 'n,,n=user', 'n,,n=us=er,r=x', 'p=tls-unique,,n=user,r=x'])
    assert.deepEqual(await runExchange(first), ['rejected'], first);
});

test('an unknown user gets a challenge with a stable salt and fails only at the proof', async () => {
  const [challenge] = await runExchange('n,,n=nobody,r=x');
  assert.match(
    challenge!,
    /^r=x.*,s=[A-Za-z0-9+/]{22}==,i=8192$/,
    'the challenge resembles that of a real user',
  );
  assert.deepEqual(await runExchange('n,,n=nobody,r=x', FINAL), [challenge, 'rejected']);
  assert.notEqual((await runExchange('n,,n=another,r=x'))[0], challenge);
});

test('decodes escaped user names', async () => {
  const seen: string[] = [];
  const exchange = scramExchange(
    'sha256',
    { ...users, findCredential: (user) => void seen.push(user) },
    NONCE,
  );
  await exchange.next(Buffer.from('n,,n=a=2Cb=3Dé,r=x'));
  assert.deepEqual(seen, ['a,b=é']);
});
