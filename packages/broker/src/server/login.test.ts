// SASL authentication against a simulated broker.
import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import test from 'node:test';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  newScramCredentialUpsertion,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';
import { metadataRequest, metadataResponse } from '@moldau/protocol/generated/metadata.ts';
import {
  newSaslHandshakeRequest,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/generated/sasl-handshake.ts';
import { ask } from '../testing/ask.ts';
import { authenticate, handshake, proofOf } from '../testing/login-calls.ts';
import { Disconnected, type SimulatedClient } from '../testing/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../testing/simulated-cluster.ts';
import { LOGIN_MS } from './client-session.ts';
import { MAX_REQUESTS_BEFORE_LOGIN } from './door.ts';

const SETTINGS = [
  'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
  'advertised.listeners=PLAINTEXT://broker:9092,IN://kafka.example:443',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
];

const metadata = (client: SimulatedClient) => ask(client, metadataRequest, metadataResponse, {});
const atTheDoor = (cluster: SimulatedCluster) => cluster.connect(1);

async function makeUser(cluster: SimulatedCluster, name: string, password: string): Promise<void> {
  const salt = Buffer.from('salt');
  const saltedPassword = pbkdf2Sync(password, salt, 4096, 32, 'sha256');
  const upsertions = [
    newScramCredentialUpsertion({ name, mechanism: 1, iterations: 4096, salt, saltedPassword }),
  ];
  const api = [alterUserScramCredentialsRequest, alterUserScramCredentialsResponse] as const;
  const { results } = await ask(await cluster.connect(), ...api, { upsertions });
  assert.equal(results[0]?.errorCode, 0);
}

test('a user created on a plaintext listener authenticates on a SASL listener with PLAIN or SCRAM', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    await makeUser(cluster, 'al', 'secret');
    const [plain, scram] = [await atTheDoor(cluster), await atTheDoor(cluster)];
    assert.deepEqual((await handshake(plain, 'PLAIN')).mechanisms, ['PLAIN', 'SCRAM-SHA-256']);
    assert.equal((await authenticate(plain, '\0al\0secret')).errorCode, 0);
    await handshake(scram, 'SCRAM-SHA-256');
    const { authBytes } = await authenticate(scram, 'n,,n=al,r=x');
    const { proof, verifier } = proofOf('n=al,r=x', 'secret', Buffer.from(authBytes).toString());
    const last = await authenticate(scram, proof);
    assert.deepEqual([last.errorCode, Buffer.from(last.authBytes).toString()], [0, verifier]);
    for (const client of [plain, scram]) {
      const { brokers } = await metadata(client);
      assert.deepEqual(
        brokers.map(({ host, port }) => `${host}:${port}`),
        ['kafka.example:443'],
      );
    }
    const { brokers } = await metadata(await cluster.connect());
    assert.deepEqual(
      brokers.map(({ host, port }) => `${host}:${port}`),
      ['broker:9092'],
    );
  }));

test('a wrong password and an unknown user get the same delayed error, and the connection closes', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    await makeUser(cluster, 'al', 'secret');
    for (const login of ['\0al\0wrong', '\0bo\0secret']) {
      const client = await atTheDoor(cluster);
      await handshake(client, 'PLAIN');
      const askedMs = cluster.now();
      const { errorCode, errorMessage } = await authenticate(client, login);
      assert.deepEqual(
        [errorName(errorCode), errorMessage],
        ['SASL_AUTHENTICATION_FAILED', 'Authentication failed: Invalid username or password'],
      );
      assert.ok(cluster.now() - askedMs >= 100);
      await client.ended;
    }
    assert.deepEqual(cluster.logged, []);
  }));

test('an unsupported mechanism returns the enabled mechanisms and closes the connection', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const client = await atTheDoor(cluster);
    const { errorCode, mechanisms } = await handshake(client, 'GSSAPI');
    assert.equal(errorName(errorCode), 'UNSUPPORTED_SASL_MECHANISM');
    assert.deepEqual(mechanisms, ['PLAIN', 'SCRAM-SHA-256']);
    await client.ended;
  }));

test('responds to ApiVersions after the handshake with ILLEGAL_SASL_STATE and closes the connection', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const client = await atTheDoor(cluster);
    await handshake(client, 'PLAIN');
    const { errorCode } = await ask(client, apiVersionsRequest, apiVersionsResponse, {}, 0);
    assert.equal(errorName(errorCode), 'ILLEGAL_SASL_STATE');
    await client.ended;
  }));

test('SASL requests on a non-SASL listener return ILLEGAL_SASL_STATE', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const client = await cluster.connect();
    assert.equal(errorName((await handshake(client, 'PLAIN')).errorCode), 'ILLEGAL_SASL_STATE');
    assert.equal(errorName((await authenticate(client, '\0a\0b')).errorCode), 'ILLEGAL_SASL_STATE');
    assert.equal((await metadata(client)).brokers.length, 1);
  }));

test('SaslHandshake v0 clients authenticate with raw SASL tokens', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    await makeUser(cluster, 'al', 'secret');
    const client = await atTheDoor(cluster);
    await client.request(
      saslHandshakeRequest,
      saslHandshakeResponse,
      newSaslHandshakeRequest({ mechanism: 'SCRAM-SHA-256' }),
      0,
    );
    /** A raw SASL response has no correlation ID, so the first four bytes of its text take that role. */
    const send = async (message: string, begins: string): Promise<string> =>
      begins +
      (await client.requestBytes(Buffer.from(message), Buffer.from(begins).readInt32BE())).toString();
    const challenge = await send('n,,n=al,r=xy', 'r=xy');
    const { proof, verifier } = proofOf('n=al,r=xy', 'secret', challenge);
    assert.equal(await send(proof, verifier.slice(0, 4)), verifier);
    assert.equal((await metadata(client)).brokers.length, 1);
  }));

test('closes an unauthenticated connection on a normal request, a large frame, a timeout or too many requests', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const [asks, sendsLong, silent, begins] = [
      await atTheDoor(cluster),
      await atTheDoor(cluster),
      await atTheDoor(cluster),
      await atTheDoor(cluster),
    ];
    await assert.rejects(metadata(asks), Disconnected);
    sendsLong.sendBytes(Buffer.from([0, 8, 0, 1]));
    await sendsLong.ended;
    const named = { clientSoftwareName: 'a', clientSoftwareVersion: '1' };
    for (let i = 0; i < MAX_REQUESTS_BEFORE_LOGIN; i++)
      await ask(begins, apiVersionsRequest, apiVersionsResponse, named);
    await assert.rejects(ask(begins, apiVersionsRequest, apiVersionsResponse, named), Disconnected);
    assert.equal(silent.over, false);
    await cluster.sleep(LOGIN_MS + 10_000);
    assert.equal(silent.over, true);
    assert.equal(cluster.logged.length, 4);
  }));

test('moldau.max.connections.per.user limits one user without affecting others', () =>
  simulate({ settings: [...SETTINGS, 'moldau.max.connections.per.user=2'] }, async (cluster) => {
    for (const name of ['al', 'bo']) await makeUser(cluster, name, 'secret');
    const as = async (name: string): Promise<SimulatedClient> => {
      const client = await atTheDoor(cluster);
      await handshake(client, 'PLAIN');
      assert.equal((await authenticate(client, `\0${name}\0secret`)).errorCode, 0);
      return client;
    };
    const [first, second] = [await as('al'), await as('al')];
    for (const client of [first, second, await as('bo')]) await metadata(client);
    await assert.rejects(metadata(await as('al')), Disconnected);
    first.disconnect();
    await cluster.sleep(20);
    await metadata(await as('al'));
    assert.match(cluster.logged.join(), /moldau\.max\.connections\.per\.user=2/);
  }));

test('an expired session must reauthenticate before any other request', () =>
  simulate({ settings: [...SETTINGS, 'connections.max.reauth.ms=5000'] }, async (cluster) => {
    await makeUser(cluster, 'al', 'secret');
    const client = await atTheDoor(cluster);
    const logIn = async () => {
      await handshake(client, 'PLAIN');
      return await authenticate(client, '\0al\0secret');
    };
    assert.equal((await logIn()).sessionLifetimeMs, 5000);
    await cluster.sleep(4000);
    assert.equal((await logIn()).sessionLifetimeMs, 5000);
    await cluster.sleep(4000);
    assert.equal((await metadata(client)).brokers.length, 1);
    await cluster.sleep(2000);
    await assert.rejects(metadata(client), Disconnected);
  }));

test('reauthentication gets the full authentication timeout on an old connection', () =>
  simulate({ settings: [...SETTINGS, 'connections.max.reauth.ms=3600000'] }, async (cluster) => {
    await makeUser(cluster, 'al', 'secret');
    const client = await atTheDoor(cluster);
    for (let i = 0; i < 4; i++) {
      await handshake(client, 'PLAIN');
      await cluster.sleep(LOGIN_MS / 2);
      assert.equal((await authenticate(client, '\0al\0secret')).errorCode, 0);
    }
    await handshake(client, 'PLAIN');
    await cluster.sleep(2 * LOGIN_MS);
    assert.equal(client.over, true);
  }));
