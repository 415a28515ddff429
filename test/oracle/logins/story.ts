// The authentication scenario: valid attempts and every kind of invalid attempt, for each SASL mechanism. It
// records everything that the client observes: error codes, messages, challenges, and whether the connection
// stays open.
//
// The attempt names and field names are keys in kafka-responses.txt.
import { pbkdf2Sync } from 'node:crypto';
import { ask, type Asker } from '@moldau/broker/testing/ask.ts';
import { authenticate, handshake, proofOf } from '@moldau/broker/testing/login-calls.ts';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '@moldau/protocol/generated/create-delegation-token.ts';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '@moldau/protocol/generated/expire-delegation-token.ts';
import { metadataRequest, metadataResponse } from '@moldau/protocol/generated/metadata.ts';
import type { Doors } from '../doors.ts';
import type { Answers } from '../kept-answers.ts';

export interface LoginServer extends Pick<Doors, 'settle'> {
  /** Opens a connection to the SASL listener. */
  readonly open: () => Promise<Asker>;
  /** Lets the server's time advance. */
  readonly pass: (ms: number) => Promise<void>;
  /** Returns a JWT for `alice`. With `untrusted`, it is signed by an unknown issuer. */
  readonly jwt: (lifetimeMs: number, stranger?: boolean) => string;
}

/** Computes the client's next message from the previous challenge. */
type Said = (challenge: string) => string;

interface Attempt {
  readonly mechanism: string;
  readonly what: string;
  readonly says: readonly Said[];
}

interface Token {
  readonly id: string;
  readonly secret: string;
}

const HASHES = { 'SCRAM-SHA-256': 'sha256', 'SCRAM-SHA-512': 'sha512' } as const;
const SCRAM = Object.keys(HASHES) as readonly (keyof typeof HASHES)[];
const PASSWORD = 'a secret, =1';
const SHORT_MS = 1000;
/** Long enough for the server to notice that a token with SHORT_LIFETIME_MS has expired. */
const SURELY_OVER_MS = 5000;

export async function tell(server: LoginServer): Promise<Answers> {
  const answers: Answers = new Map();
  for (const { mechanism, what, says } of await attempts(server)) {
    const byMechanism = answers.get(what) ?? new Map<string, ReadonlyMap<string, string>>();
    answers.set(what, byMechanism.set(mechanism, await heard(await server.open(), mechanism, says)));
  }
  return answers;
}

async function heard(client: Asker, mechanism: string, says: readonly Said[]): Promise<Map<string, string>> {
  const { errorCode: refused } = await handshake(client, mechanism);
  const told = new Map([['handshake', errorName(refused)]]);
  const challenges: string[] = [];
  for (const say of says) {
    const answer = await authenticate(client, say(challenges.at(-1) ?? ''));
    const { errorCode, errorMessage, sessionLifetimeMs } = answer;
    told.set('log-in', errorName(errorCode));
    told.set('words', errorMessage ?? '');
    told.set('lasts', sessionLifetimeMs > 0 ? 'for a time' : 'as long as the connection');
    if (errorCode !== 0) break;
    challenges.push(Buffer.from(answer.authBytes).toString());
  }
  told.set('challenges', challenges.map(withoutSecrets).join(' | '));
  const stays = await ask(client, metadataRequest, metadataResponse, {}).then(
    () => 'open',
    () => 'closed',
  );
  return told.set('then', stays);
}

/** Removes nonces, salts and proofs, which differ in every exchange. */
const withoutSecrets = (challenge: string): string => challenge.replaceAll(/\b([rsv])=[^,]+/g, '$1=');

async function attempts(server: LoginServer): Promise<readonly Attempt[]> {
  const [admin, owner] = [await enter(server, 'cy'), await enter(server, 'al')];
  for (const mechanism of [1, 2])
    for (const name of ['alice', 'gone']) await alterUser(admin, name, mechanism, true);
  await alterUser(admin, 'only-256', 1, true);
  const [valid, over, ended] = [
    await makeToken(owner, -1),
    await makeToken(owner, SHORT_MS),
    await makeToken(owner, -1),
  ];
  await server.settle();
  for (const mechanism of [1, 2]) await alterUser(admin, 'gone', mechanism, false);
  const { errorCode } = await ask(owner, expireDelegationTokenRequest, expireDelegationTokenResponse, {
    hmac: Buffer.from(ended.secret, 'base64'),
    expiryTimePeriodMs: -1,
  });
  if (errorCode !== 0) throw new Error(errorName(errorCode));
  await server.pass(SURELY_OVER_MS);
  return [
    ...ofPlain(),
    ...SCRAM.flatMap(ofScram),
    ...SCRAM.flatMap((mechanism) => ofTokens(mechanism, { valid, over, ended })),
    ...ofOauth(server),
    { mechanism: 'GSSAPI', what: 'a mechanism that is not offered', says: [] },
  ];
}

function ofPlain(): Attempt[] {
  const plain = (what: string, message: string): Attempt => ({ mechanism: 'PLAIN', what, says: [() => message] });
  return [
    plain('right', '\0al\0al'),
    plain('wrong', '\0al\0wrong'),
    plain('of nobody', '\0nobody\0al'),
    plain('without a user', '\0\0al'),
    plain('without a password', '\0al\0'),
    plain('truncated', '\0al'),
    plain('empty', ''),
    plain('for somebody else', 'bo\0al\0al'),
    { mechanism: 'PLAIN', what: 'said twice', says: [() => '\0al\0al', () => '\0al\0al'] },
  ];
}

function ofScram(mechanism: keyof typeof HASHES): Attempt[] {
  const hash = HASHES[mechanism];
  const logIn = (what: string, user: string, password: string, changed = (proof: string) => proof) => {
    const bare = `n=${user},r=x`;
    const prove = (challenge: string): string => changed(proofOf(bare, password, challenge, hash).proof);
    return { mechanism, what, says: [() => `n,,${bare}`, prove] };
  };
  let overheard = '';
  const listen = (proof: string): string => (overheard = proof);
  return [
    logIn('right', 'alice', PASSWORD, listen),
    logIn('replayed', 'alice', PASSWORD, () => overheard),
    logIn('wrong', 'alice', 'wrong'),
    logIn('of nobody', 'nobody', PASSWORD),
    logIn('revoked', 'gone', PASSWORD),
    logIn('of another mechanism', 'only-256', PASSWORD),
    logIn('truncated', 'alice', PASSWORD, (proof) => proof.slice(0, -9)),
    { mechanism, what: 'truncated at once', says: [() => 'n,,n=alice'] },
    { mechanism, what: 'empty', says: [() => ''] },
  ];
}

function ofTokens(
  mechanism: keyof typeof HASHES,
  { valid, over, ended }: Readonly<Record<'valid' | 'over' | 'ended', Token>>,
): Attempt[] {
  const logIn = (what: string, { id, secret }: Token, extension = ',tokenauth=true') => {
    const bare = `n=${id},r=x${extension}`;
    const prove = (challenge: string): string => proofOf(bare, secret, challenge, HASHES[mechanism]).proof;
    return { mechanism, what: `token: ${what}`, says: [() => `n,,${bare}`, prove] };
  };
  return [
    logIn('right', valid),
    logIn('wrong', { ...valid, secret: over.secret }),
    logIn('truncated', { ...valid, secret: valid.secret.slice(0, -9) }),
    logIn('expired', over),
    logIn('revoked', ended),
    logIn('of nobody', { ...valid, id: 'nobody' }),
    logIn('as a password', valid, ''),
  ];
}

function ofOauth(server: LoginServer): Attempt[] {
  const shows = (what: string, token: string): Attempt => ({
    mechanism: 'OAUTHBEARER',
    what,
    says: [() => `n,,\x01auth=Bearer ${token}\x01\x01`, () => '\x01'],
  });
  const right = server.jwt(600_000);
  const logIn = { ...shows('right', right), says: shows('right', right).says.slice(0, 1) };
  const [header, payload] = right.split('.');
  const unsigned = Buffer.from('{"alg":"none"}').toString('base64url');
  return [
    logIn,
    // A bearer token can be reused until it expires.
    { ...logIn, what: 'shown again' },
    shows('wrong', server.jwt(600_000, true)),
    shows('not signed', `${unsigned}.${payload}.`),
    shows('without its signature', `${header}.${payload}.`),
    shows('truncated', right.slice(0, -9)),
    shows('expired', server.jwt(-3_600_000)),
    { ...shows('empty', ''), says: [() => ''] },
    { ...shows('for somebody else', right), says: [() => `n,a=bo,\x01auth=Bearer ${right}\x01\x01`] },
  ];
}

async function enter(server: LoginServer, user: string): Promise<Asker> {
  const client = await server.open();
  await handshake(client, 'PLAIN');
  await authenticate(client, `\0${user}\0${user}`);
  return client;
}

async function alterUser(admin: Asker, name: string, mechanism: number, isThere: boolean): Promise<void> {
  const [salt, iterations] = [Buffer.from('salt'), 4096];
  const [size, hash] = mechanism === 1 ? [32, 'sha256'] : [64, 'sha512'];
  const saltedPassword = pbkdf2Sync(PASSWORD, salt, iterations, size, hash);
  const { results } = await ask(admin, alterUserScramCredentialsRequest, alterUserScramCredentialsResponse, {
    deletions: isThere ? [] : [{ name, mechanism }],
    upsertions: isThere ? [{ name, mechanism, iterations, salt, saltedPassword }] : [],
  });
  if (results[0]?.errorCode !== 0) throw new Error(`${name}: ${results[0]?.errorMessage}`);
}

async function makeToken(owner: Asker, maxLifetimeMs: number): Promise<Token> {
  const token = await ask(owner, createDelegationTokenRequest, createDelegationTokenResponse, {
    maxLifetimeMs,
  });
  if (token.errorCode !== 0) throw new Error(errorName(token.errorCode));
  return { id: token.tokenId, secret: Buffer.from(token.hmac).toString('base64') };
}
