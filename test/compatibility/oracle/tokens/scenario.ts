// The delegation token scenario. Tokens are created, renewed, expired and described by their owner, a
// renewer, a super user, an unrelated user, a client authenticated with a token, and an unauthenticated
// client. The requests run in order, and later ones depend on earlier ones.
//
// The request, token and principal names are keys in kafka-responses.txt.
import assert from 'node:assert/strict';
import {
  authenticate,
  authenticateWithScram,
  handshake,
  type RequestSender,
} from '@moldau/broker/test-support';
import type { StructValue } from '@moldau/protocol/test-support';
import { normalizedFields } from '../compare.ts';
import type { RecordedResponses } from '../recorded-responses.ts';
import { requestByName } from '../request-by-name.ts';
import type { SecuredServer } from '../secured-server.ts';

/**
 * `nobody` is unauthenticated, `al by token` authenticates with the first token, and `cy` is a super user.
 */
const PRINCIPALS = ['al', 'bo', 'cy', 'di', 'al by token', 'nobody'] as const;
type Principal = (typeof PRINCIPALS)[number];

/** Timestamps are rounded to this unit, because a run against a real Kafka takes minutes. */
const STEP_MS = 600_000;
const FAR_MS = 1e15;
const USER = 'User';
const FIRST = 'first';

interface Token {
  readonly id: string;
  readonly secret: Uint8Array;
}

export interface Server {
  /** @param token returns the token that `al by token` authenticates with */
  send(
    principal: Principal,
    api: string,
    version: number | undefined,
    fields: StructValue,
    token: () => Token,
  ): Promise<StructValue>;
  /** Returns the server's time in ms since the Unix epoch. */
  now(): number;
}

interface TokenRequest {
  readonly name: string;
  readonly principal: Principal;
  readonly api: string;
  readonly version?: number;
  /** The name by which later requests refer to the created token. */
  readonly tokenName?: string;
  readonly fields: (getSecret: (token: string) => Uint8Array) => StructValue;
}

const named = (principalName: string, principalType = USER) => ({ principalType, principalName });
const renew = (token: string, principal: Principal, renewPeriodMs: number): TokenRequest => ({
  name: `renew ${token} for ${renewPeriodMs}`,
  principal,
  api: 'RenewDelegationToken',
  fields: (getSecret) => ({ hmac: getSecret(token), renewPeriodMs }),
});
const expire = (token: string, principal: Principal, expiryTimePeriodMs: number): TokenRequest => ({
  name: `expire ${token} in ${expiryTimePeriodMs}`,
  principal,
  api: 'ExpireDelegationToken',
  fields: (getSecret) => ({ hmac: getSecret(token), expiryTimePeriodMs }),
});
const describe = (
  name: string,
  principal: Principal,
  owners: readonly StructValue[] | null,
): TokenRequest => ({
  name: `describe ${name}`,
  principal,
  api: 'DescribeDelegationToken',
  fields: () => ({ owners }),
});
const forBo = { ownerPrincipalType: USER, ownerPrincipalName: 'bo' };

const REQUESTS: readonly TokenRequest[] = [
  create(FIRST, 'al'),
  create('of version 1', 'al', {}, 1),
  create('of version 2', 'al', {}, 2),
  create('for 0', 'al', { maxLifetimeMs: 0 }),
  create('for -5', 'al', { maxLifetimeMs: -5 }),
  create('short', 'al', { maxLifetimeMs: 10 * STEP_MS }),
  create('long', 'al', { maxLifetimeMs: FAR_MS }),
  create('shared', 'al', { renewers: [named('bo')] }),
  create('renewed by a group', 'al', { renewers: [named('x', 'Group')] }),
  create('renewed by nobody', 'al', { renewers: [named('')] }),
  create('renewed by the same twice', 'al', { renewers: [named('bo'), named('bo')] }),
  create('for himself, by name', 'al', { ...forBo, ownerPrincipalName: 'al' }),
  create('for himself, without a name', 'al', { ...forBo, ownerPrincipalName: '' }),
  create('for others', 'al', forBo),
  create('of bo', 'cy', forBo),
  ...PRINCIPALS.flatMap((principal) => [
    describe('all', principal, null),
    describe('none', principal, []),
    describe("al's", principal, [named('al')]),
  ]),
  describe("bo's", 'cy', [named('bo')]),
  describe("a group's", 'al', [named('al', 'Group')]),
  ...[-1, 0, -7, 5 * STEP_MS, FAR_MS].flatMap((period) => [
    renew('shared', 'al', period),
    renew('short', 'al', period),
  ]),
  ...PRINCIPALS.flatMap((principal) => [
    renew('shared', principal, 7 * STEP_MS),
    renew('of bo', principal, 8 * STEP_MS),
    renew('nothing', principal, -1),
  ]),
  renew('not a secret', 'al', -1),
  create('by a token', 'al by token'),
  create('by nobody', 'nobody'),
  create('by nobody for others', 'nobody', forBo),
  expire('nothing', 'al', -1),
  ...PRINCIPALS.map((principal) => expire('shared', principal, 6 * STEP_MS)),
  expire('short', 'al', FAR_MS),
  expire('of bo', 'cy', -1),
  expire('of bo', 'bo', -7),
  renew('of bo', 'bo', -1),
  expire('shared', 'bo', -1),
  expire('shared', 'al', -1),
  renew('shared', 'al', -1),
  describe('all that are left', 'cy', null),
  // Kafka lists an expired token for up to an hour, so no request after this one describes tokens.
  expire('long', 'al', 0),
  renew('long', 'al', -1),
  expire('long', 'al', -1),
  create('of a group', 'cy', { ...forBo, ownerPrincipalType: 'Group' }),
];

/** Runs the scenario. Returns the responses by request and principal. */
export async function runScenario(server: Server): Promise<RecordedResponses> {
  const tokens = new Map<string, Token>();
  const getSecret = (name: string): Uint8Array =>
    tokens.get(name)?.secret ?? new Uint8Array(name === 'nothing' ? 64 : 3);
  const responses: RecordedResponses = new Map();
  for (const { name, principal, api, version, tokenName, fields } of REQUESTS) {
    const requestedAt = server.now();
    const response = await server.send(
      principal,
      api,
      version,
      fields(getSecret),
      () => tokens.get(FIRST) as Token,
    );
    const { tokenId, hmac } = response;
    if (tokenName !== undefined && typeof tokenId === 'string' && tokenId !== '')
      tokens.set(tokenName, { id: tokenId, secret: hmac as Uint8Array });
    const byPrincipal = responses.get(name) ?? new Map<string, ReadonlyMap<string, string>>();
    responses.set(
      name,
      byPrincipal.set(principal, normalizedFields(comparable(response, tokens, requestedAt))),
    );
  }
  return responses;
}

/**
 * Replaces token IDs and HMACs with the tokens' names. Converts timestamps to steps since the issue time, or
 * since the request if the response has no issue time.
 */
function comparable(value: unknown, tokens: ReadonlyMap<string, Token>, nowMs: number): unknown {
  if (Array.isArray(value)) return value.map((item) => comparable(item, tokens, nowMs));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const findName = (matches: (token: Token) => boolean): string =>
    [...tokens].find(([, token]) => matches(token))?.[0] ?? 'none';
  const { issueTimestamp = nowMs } = value as { readonly issueTimestamp?: number };
  const normalize = (field: string, item: unknown): [string, unknown] => {
    if (field === 'tokenId') return ['name', findName(({ id }) => id === item)];
    if (field === 'hmac')
      return [field, findName(({ secret }) => Buffer.compare(secret, item as Uint8Array) === 0)];
    if (/Timestamp(Ms)?$/.test(field) && Number(item) > 0)
      return [field, `in ${Math.round((Number(item) - issueTimestamp) / STEP_MS)} steps`];
    return [field, comparable(item, tokens, nowMs)];
  };
  return Object.fromEntries(Object.entries(value).map(([field, item]) => normalize(field, item)));
}

/**
 * Connects the scenario's principals to a server. Each principal has a separate, authenticated connection.
 */
export function connectPrincipals({ open, now, awaitPropagation }: SecuredServer): Server {
  const clients = new Map<Principal, RequestSender>();
  return {
    now,
    async send(principal, api, version, fields, token) {
      const client =
        clients.get(principal) ??
        (await authenticateAs(principal, await open(principal !== 'nobody'), token));
      clients.set(principal, client);
      const response = await requestByName(client, api, fields, version);
      if (response['errorCode'] === 0 && !api.startsWith('Describe')) await awaitPropagation();
      return response;
    },
  };
}

async function authenticateAs(
  principal: Principal,
  client: RequestSender,
  token: () => Token,
): Promise<RequestSender> {
  if (principal === 'nobody') return client;
  if (principal === 'al by token') {
    const { id, secret } = token();
    const password = Buffer.from(secret).toString('base64');
    assert.equal((await authenticateWithScram(client, id, password, ',tokenauth=true')).errorCode, 0);
    return client;
  }
  await handshake(client, 'PLAIN');
  assert.equal((await authenticate(client, `\0${principal}\0${principal}`)).errorCode, 0);
  return client;
}

function create(
  tokenName: string,
  principal: Principal,
  fields: StructValue = {},
  version?: number,
): TokenRequest {
  const versionField = version === undefined ? {} : { version };
  return {
    name: `create ${tokenName}`,
    principal,
    api: 'CreateDelegationToken',
    tokenName,
    fields: () => fields,
    ...versionField,
  };
}
