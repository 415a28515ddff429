import assert from 'node:assert/strict';
import test from 'node:test';
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '@moldau/protocol/messages/create-delegation-token';
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from '@moldau/protocol/messages/describe-delegation-token';
import { errorName } from '@moldau/protocol';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '@moldau/protocol/messages/expire-delegation-token';
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '@moldau/protocol/messages/renew-delegation-token';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { authenticate, handshake, authenticateWithScram } from '../../../test-support/requests/sasl.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const HOUR_MS = 3_600_000;
const USERS = ['al', 'bo', 'cy'].map((user) => `user_${user}="${user}"`).join(' ');
const CONFIG = [
  'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
  `listener.name.in.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${USERS};`,
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:cy',
  'delegation.token.secret.key=key',
];

const create = (client: SimulatedClient, fields = {}, version?: number) =>
  sendRequest(client, createDelegationTokenRequest, createDelegationTokenResponse, fields, version);
const describe = (client: SimulatedClient, owners: readonly string[] | null = null) =>
  sendRequest(client, describeDelegationTokenRequest, describeDelegationTokenResponse, {
    owners: owners && owners.map((principalName) => ({ principalType: 'User', principalName })),
  });
const renew = (client: SimulatedClient, hmac: Uint8Array) =>
  sendRequest(client, renewDelegationTokenRequest, renewDelegationTokenResponse, { hmac, renewPeriodMs: -1 });
const expire = (client: SimulatedClient, hmac: Uint8Array) =>
  sendRequest(client, expireDelegationTokenRequest, expireDelegationTokenResponse, {
    hmac,
    expiryTimePeriodMs: -1,
  });

async function connectAs(cluster: SimulatedCluster, user: string): Promise<SimulatedClient> {
  const client = await cluster.connect(1);
  await handshake(client, 'PLAIN');
  assert.equal((await authenticate(client, `\0${user}\0${user}`)).errorCode, 0);
  return client;
}

const connectWithToken = async (cluster: SimulatedCluster, tokenId: string, hmac: Uint8Array) => {
  const client = await cluster.connect(1);
  const password = Buffer.from(hmac).toString('base64');
  return { client, ...(await authenticateWithScram(client, tokenId, password, ',tokenauth=true')) };
};

test('a token authenticates its owner until it expires, and cannot create another token', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const al = await connectAs(cluster, 'al');
    const token = await create(al);
    assert.deepEqual(
      [token.errorCode, token.principalName, token.tokenRequesterPrincipalName],
      [0, 'al', 'al'],
    );
    const { client, errorCode, sessionLifetimeMs } = await connectWithToken(
      cluster,
      token.tokenId,
      token.hmac,
    );
    assert.equal(errorCode, 0);
    assert.ok(sessionLifetimeMs > 23 * HOUR_MS && sessionLifetimeMs <= 24 * HOUR_MS);
    assert.equal(errorName((await create(client)).errorCode), 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED');
    assert.equal(
      errorName((await connectWithToken(cluster, token.tokenId, Buffer.alloc(64))).errorCode),
      'SASL_AUTHENTICATION_FAILED',
    );
    await cluster.stop();
    await cluster.start();
    assert.equal(
      (await connectWithToken(cluster, token.tokenId, token.hmac)).errorCode,
      0,
      'the token survives a restart',
    );
    assert.equal((await expire(await connectAs(cluster, 'al'), token.hmac)).errorCode, 0);
    assert.equal(
      errorName((await connectWithToken(cluster, token.tokenId, token.hmac)).errorCode),
      'SASL_AUTHENTICATION_FAILED',
    );
  }));

test('creating a token requires authentication, and an ACL if it is for another user', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const { errorCode, issueTimestampMs } = await create(await cluster.connect());
    assert.deepEqual([errorName(errorCode), issueTimestampMs], ['DELEGATION_TOKEN_REQUEST_NOT_ALLOWED', -1]);
    const forBo = { ownerPrincipalType: 'User', ownerPrincipalName: 'bo' };
    const [al, bo, cy] = [
      await connectAs(cluster, 'al'),
      await connectAs(cluster, 'bo'),
      await connectAs(cluster, 'cy'),
    ];
    assert.equal(errorName((await create(al, forBo)).errorCode), 'DELEGATION_TOKEN_AUTHORIZATION_FAILED');
    const token = await create(cy, forBo);
    assert.deepEqual(
      [token.errorCode, token.principalName, token.tokenRequesterPrincipalName],
      [0, 'bo', 'cy'],
    );
    const group = { renewers: [{ principalType: 'Group', principalName: 'x' }] };
    const rejected = await create(al, group);
    assert.deepEqual(
      [errorName(rejected.errorCode), rejected.maxTimestampMs],
      ['INVALID_PRINCIPAL_TYPE', -1],
    );
    await create(al, {}, 1);
    const visibleOwners = async (client: SimulatedClient, owners?: string[]) =>
      (await describe(client, owners)).tokens.map(({ principalName }) => principalName).sort();
    assert.deepEqual(await visibleOwners(al), ['al']);
    assert.deepEqual(await visibleOwners(bo), ['bo']);
    assert.deepEqual(await visibleOwners(cy), ['al', 'bo']);
    assert.deepEqual(await visibleOwners(cy, ['al']), ['al']);
    assert.deepEqual(await visibleOwners(cy, []), []);
    assert.equal(errorName((await renew(al, token.hmac)).errorCode), 'DELEGATION_TOKEN_OWNER_MISMATCH');
    assert.equal((await renew(bo, token.hmac)).errorCode, 0);
    assert.deepEqual(cluster.logged, []);
  }));

test('the token APIs are disabled without delegation.token.secret.key', () =>
  simulate({ config: CONFIG.slice(0, -1) }, async (cluster) => {
    const al = await connectAs(cluster, 'al');
    for (const { errorCode } of [await create(al), await describe(al), await renew(al, Buffer.alloc(64))])
      assert.equal(errorName(errorCode), 'DELEGATION_TOKEN_AUTH_DISABLED');
  }));
