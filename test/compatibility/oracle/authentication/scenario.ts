// The authentication scenario: valid attempts and every kind of invalid attempt, for each SASL mechanism. It
// records everything that the client observes: error codes, messages, challenges, and whether the connection
// stays open.
//
// The attempt names and field names are keys in kafka-responses.txt.
import { pbkdf2Sync } from 'node:crypto';
import {
  authenticate,
  computeScramProof,
  handshake,
  type RequestSender,
  sendRequest,
} from '@moldau/broker/test-support';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '@moldau/protocol/messages/create-delegation-token';
import { errorName } from '@moldau/protocol';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '@moldau/protocol/messages/expire-delegation-token';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import { createTokenIssuer } from '../../../features/client/connection/token-issuer.ts';
import type { RecordedResponses } from '../recorded-responses.ts';
import type { SecuredServer } from '../secured-server.ts';

export interface AuthenticationServer extends Pick<SecuredServer, 'awaitPropagation'> {
  /** Opens a connection to the SASL listener. */
  readonly open: () => Promise<RequestSender>;
  /** Lets the server's time advance. */
  readonly advanceTime: (ms: number) => Promise<void>;
  /** Returns a JWT for `alice`. With `untrusted`, it is signed by an unknown issuer. */
  readonly jwt: (lifetimeMs: number, untrusted?: boolean) => string;
}

/** Computes the client's next message from the previous challenge. */
type ClientMessage = (challenge: string) => string;

interface Attempt {
  readonly mechanism: string;
  readonly name: string;
  readonly messages: readonly ClientMessage[];
}

interface Token {
  readonly id: string;
  readonly secret: string;
}

const HASHES = { 'SCRAM-SHA-256': 'sha256', 'SCRAM-SHA-512': 'sha512' } as const;
const SCRAM = Object.keys(HASHES) as readonly (keyof typeof HASHES)[];
const PASSWORD = 'a secret, =1';
const SHORT_LIFETIME_MS = 1000;
/** Long enough for the server to notice that a token with SHORT_LIFETIME_MS has expired. */
const EXPIRY_WAIT_MS = 5000;

export async function runScenario(server: AuthenticationServer): Promise<RecordedResponses> {
  const responses: RecordedResponses = new Map();
  for (const { mechanism, name, messages } of await attempts(server)) {
    const byMechanism = responses.get(name) ?? new Map<string, ReadonlyMap<string, string>>();
    responses.set(name, byMechanism.set(mechanism, await observe(await server.open(), mechanism, messages)));
  }
  return responses;
}

async function observe(
  client: RequestSender,
  mechanism: string,
  messages: readonly ClientMessage[],
): Promise<Map<string, string>> {
  const { errorCode: handshakeError } = await handshake(client, mechanism);
  const observed = new Map([['handshake', errorName(handshakeError)]]);
  const challenges: string[] = [];
  for (const nextMessage of messages) {
    const response = await authenticate(client, nextMessage(challenges.at(-1) ?? ''));
    const { errorCode, errorMessage, sessionLifetimeMs } = response;
    observed.set('log-in', errorName(errorCode));
    observed.set('words', errorMessage ?? '');
    observed.set('lasts', sessionLifetimeMs > 0 ? 'for a time' : 'as long as the connection');
    if (errorCode !== 0) break;
    challenges.push(Buffer.from(response.authBytes).toString());
  }
  observed.set('challenges', challenges.map(withoutSecrets).join(' | '));
  const connectionState = await sendRequest(client, metadataRequest, metadataResponse, {}).then(
    () => 'open',
    () => 'closed',
  );
  return observed.set('then', connectionState);
}

/** Removes nonces, salts and proofs, which differ in every exchange. */
const withoutSecrets = (challenge: string): string => challenge.replaceAll(/\b([rsv])=[^,]+/g, '$1=');

async function attempts(server: AuthenticationServer): Promise<readonly Attempt[]> {
  const [admin, owner] = [await connectAs(server, 'cy'), await connectAs(server, 'al')];
  for (const mechanism of [1, 2])
    for (const name of ['alice', 'gone']) await alterUser(admin, name, mechanism, true);
  await alterUser(admin, 'only-256', 1, true);
  const [valid, over, ended] = [
    await createToken(owner, -1),
    await createToken(owner, SHORT_LIFETIME_MS),
    await createToken(owner, -1),
  ];
  await server.awaitPropagation();
  for (const mechanism of [1, 2]) await alterUser(admin, 'gone', mechanism, false);
  const { errorCode } = await sendRequest(
    owner,
    expireDelegationTokenRequest,
    expireDelegationTokenResponse,
    {
      hmac: Buffer.from(ended.secret, 'base64'),
      expiryTimePeriodMs: -1,
    },
  );
  if (errorCode !== 0) throw new Error(errorName(errorCode));
  await server.advanceTime(EXPIRY_WAIT_MS);
  return [
    ...plainAttempts(),
    ...SCRAM.flatMap(scramAttempts),
    ...SCRAM.flatMap((mechanism) => tokenAttempts(mechanism, { valid, over, ended })),
    ...oauthAttempts(server),
    { mechanism: 'GSSAPI', name: 'a mechanism that is not offered', messages: [] },
  ];
}

function plainAttempts(): Attempt[] {
  const plain = (name: string, message: string): Attempt => ({
    mechanism: 'PLAIN',
    name,
    messages: [() => message],
  });
  return [
    plain('right', '\0al\0al'),
    plain('wrong', '\0al\0wrong'),
    plain('of nobody', '\0nobody\0al'),
    plain('without a user', '\0\0al'),
    plain('without a password', '\0al\0'),
    plain('truncated', '\0al'),
    plain('empty', ''),
    plain('for somebody else', 'bo\0al\0al'),
    { mechanism: 'PLAIN', name: 'said twice', messages: [() => '\0al\0al', () => '\0al\0al'] },
  ];
}

function scramAttempts(mechanism: keyof typeof HASHES): Attempt[] {
  const hash = HASHES[mechanism];
  const attempt = (name: string, user: string, password: string, changed = (proof: string) => proof) => {
    const bare = `n=${user},r=x`;
    const prove = (challenge: string): string =>
      changed(computeScramProof(bare, password, challenge, hash).proof);
    return { mechanism, name, messages: [() => `n,,${bare}`, prove] };
  };
  let captured = '';
  const capture = (proof: string): string => (captured = proof);
  return [
    attempt('right', 'alice', PASSWORD, capture),
    attempt('replayed', 'alice', PASSWORD, () => captured),
    attempt('wrong', 'alice', 'wrong'),
    attempt('of nobody', 'nobody', PASSWORD),
    attempt('revoked', 'gone', PASSWORD),
    attempt('of another mechanism', 'only-256', PASSWORD),
    attempt('truncated', 'alice', PASSWORD, (proof) => proof.slice(0, -9)),
    { mechanism, name: 'truncated at once', messages: [() => 'n,,n=alice'] },
    { mechanism, name: 'empty', messages: [() => ''] },
  ];
}

function tokenAttempts(
  mechanism: keyof typeof HASHES,
  { valid, over, ended }: Readonly<Record<'valid' | 'over' | 'ended', Token>>,
): Attempt[] {
  const attempt = (name: string, { id, secret }: Token, extension = ',tokenauth=true') => {
    const bare = `n=${id},r=x${extension}`;
    const prove = (challenge: string): string =>
      computeScramProof(bare, secret, challenge, HASHES[mechanism]).proof;
    return { mechanism, name: `token: ${name}`, messages: [() => `n,,${bare}`, prove] };
  };
  return [
    attempt('right', valid),
    attempt('wrong', { ...valid, secret: over.secret }),
    attempt('truncated', { ...valid, secret: valid.secret.slice(0, -9) }),
    attempt('expired', over),
    attempt('revoked', ended),
    attempt('of nobody', { ...valid, id: 'nobody' }),
    attempt('as a password', valid, ''),
  ];
}

function oauthAttempts(server: AuthenticationServer): Attempt[] {
  const withToken = (name: string, token: string): Attempt => ({
    mechanism: 'OAUTHBEARER',
    name,
    messages: [() => `n,,\x01auth=Bearer ${token}\x01\x01`, () => '\x01'],
  });
  const validToken = server.jwt(600_000);
  const attempt = {
    ...withToken('right', validToken),
    messages: withToken('right', validToken).messages.slice(0, 1),
  };
  const [header, payload] = validToken.split('.');
  const unsigned = Buffer.from('{"alg":"none"}').toString('base64url');
  return [
    attempt,
    // A bearer token can be reused until it expires.
    { ...attempt, name: 'shown again' },
    withToken('wrong', server.jwt(600_000, true)),
    withToken('not signed', `${unsigned}.${payload}.`),
    withToken('without its signature', `${header}.${payload}.`),
    withToken('truncated', validToken.slice(0, -9)),
    withToken('expired', server.jwt(-3_600_000)),
    { ...withToken('empty', ''), messages: [() => ''] },
    {
      ...withToken('for somebody else', validToken),
      messages: [() => `n,a=bo,\x01auth=Bearer ${validToken}\x01\x01`],
    },
  ];
}

async function connectAs(server: AuthenticationServer, user: string): Promise<RequestSender> {
  const client = await server.open();
  await handshake(client, 'PLAIN');
  await authenticate(client, `\0${user}\0${user}`);
  return client;
}

async function alterUser(
  admin: RequestSender,
  name: string,
  mechanism: number,
  exists: boolean,
): Promise<void> {
  const [salt, iterations] = [Buffer.from('salt'), 4096];
  const [size, hash] = mechanism === 1 ? [32, 'sha256'] : [64, 'sha512'];
  const saltedPassword = pbkdf2Sync(PASSWORD, salt, iterations, size, hash);
  const { results } = await sendRequest(
    admin,
    alterUserScramCredentialsRequest,
    alterUserScramCredentialsResponse,
    {
      deletions: exists ? [] : [{ name, mechanism }],
      upsertions: exists ? [{ name, mechanism, iterations, salt, saltedPassword }] : [],
    },
  );
  if (results[0]?.errorCode !== 0) throw new Error(`${name}: ${results[0]?.errorMessage}`);
}

async function createToken(owner: RequestSender, maxLifetimeMs: number): Promise<Token> {
  const token = await sendRequest(owner, createDelegationTokenRequest, createDelegationTokenResponse, {
    maxLifetimeMs,
  });
  if (token.errorCode !== 0) throw new Error(errorName(token.errorCode));
  return { id: token.tokenId, secret: Buffer.from(token.hmac).toString('base64') };
}

/** Creates two JWT issuers: one that the server trusts and one that it does not. */
export function createIssuers(): {
  readonly keys: string;
  readonly jwt: (lifetimeMs: number, untrusted?: boolean) => string;
} {
  const [trustedIssuer, untrustedIssuer] = [createTokenIssuer(), createTokenIssuer()];
  return {
    keys: trustedIssuer.keys,
    jwt: (lifetimeMs, untrusted = false) =>
      (untrusted ? untrustedIssuer : trustedIssuer).token(lifetimeMs).value,
  };
}
