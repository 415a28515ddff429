// SASL authentication against a simulated broker.
import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import test from 'node:test';
import { errorName } from '@moldau/protocol';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  newScramCredentialUpsertion,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import {
  newSaslHandshakeRequest,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { authenticate, handshake, computeScramProof } from '../../test-support/requests/sasl.ts';
import { DisconnectedError, type SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { AUTHENTICATION_TIMEOUT_MS } from './client-session.ts';
import { MAX_UNAUTHENTICATED_REQUESTS } from './listener-context.ts';

const CONFIG = [
  'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
  'advertised.listeners=PLAINTEXT://broker:9092,IN://kafka.example:443',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
];

const metadata = (client: SimulatedClient) => sendRequest(client, metadataRequest, metadataResponse, {});
const connectToSaslListener = (cluster: SimulatedCluster) => cluster.connect(1);

async function createUser(cluster: SimulatedCluster, name: string, password: string): Promise<void> {
  const salt = Buffer.from('salt');
  const saltedPassword = pbkdf2Sync(password, salt, 4096, 32, 'sha256');
  const upsertions = [
    newScramCredentialUpsertion({ name, mechanism: 1, iterations: 4096, salt, saltedPassword }),
  ];
  const api = [alterUserScramCredentialsRequest, alterUserScramCredentialsResponse] as const;
  const { results } = await sendRequest(await cluster.connect(), ...api, { upsertions });
  assert.equal(results[0]?.errorCode, 0);
}

test('a user created on a plaintext listener authenticates on a SASL listener with PLAIN or SCRAM', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    await createUser(cluster, 'al', 'secret');
    const [plain, scram] = [await connectToSaslListener(cluster), await connectToSaslListener(cluster)];
    assert.deepEqual((await handshake(plain, 'PLAIN')).mechanisms, ['PLAIN', 'SCRAM-SHA-256']);
    assert.equal((await authenticate(plain, '\0al\0secret')).errorCode, 0);
    await handshake(scram, 'SCRAM-SHA-256');
    const { authBytes } = await authenticate(scram, 'n,,n=al,r=x');
    const { proof, verifier } = computeScramProof('n=al,r=x', 'secret', Buffer.from(authBytes).toString());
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
  simulate({ config: CONFIG }, async (cluster) => {
    await createUser(cluster, 'al', 'secret');
    for (const credentials of ['\0al\0wrong', '\0bo\0secret']) {
      const client = await connectToSaslListener(cluster);
      await handshake(client, 'PLAIN');
      const startMs = cluster.now();
      const { errorCode, errorMessage } = await authenticate(client, credentials);
      assert.deepEqual(
        [errorName(errorCode), errorMessage],
        ['SASL_AUTHENTICATION_FAILED', 'Authentication failed: Invalid username or password'],
      );
      assert.ok(cluster.now() - startMs >= 100);
      await client.whenClosed;
    }
    assert.deepEqual(cluster.logged, []);
  }));

test('an unsupported mechanism returns the enabled mechanisms and closes the connection', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await connectToSaslListener(cluster);
    const { errorCode, mechanisms } = await handshake(client, 'GSSAPI');
    assert.equal(errorName(errorCode), 'UNSUPPORTED_SASL_MECHANISM');
    assert.deepEqual(mechanisms, ['PLAIN', 'SCRAM-SHA-256']);
    await client.whenClosed;
  }));

test('responds to ApiVersions after the handshake with ILLEGAL_SASL_STATE and closes the connection', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await connectToSaslListener(cluster);
    await handshake(client, 'PLAIN');
    const { errorCode } = await sendRequest(client, apiVersionsRequest, apiVersionsResponse, {}, 0);
    assert.equal(errorName(errorCode), 'ILLEGAL_SASL_STATE');
    await client.whenClosed;
  }));

test('SASL requests on a non-SASL listener return ILLEGAL_SASL_STATE', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    assert.equal(errorName((await handshake(client, 'PLAIN')).errorCode), 'ILLEGAL_SASL_STATE');
    assert.equal(errorName((await authenticate(client, '\0a\0b')).errorCode), 'ILLEGAL_SASL_STATE');
    assert.equal((await metadata(client)).brokers.length, 1);
  }));

test('SaslHandshake v0 clients authenticate with raw SASL tokens', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    await createUser(cluster, 'al', 'secret');
    const client = await connectToSaslListener(cluster);
    await client.request(
      saslHandshakeRequest,
      saslHandshakeResponse,
      newSaslHandshakeRequest({ mechanism: 'SCRAM-SHA-256' }),
      0,
    );
    /** A raw SASL response has no correlation ID, so the first four bytes of its text take that role. */
    const send = async (message: string, prefix: string): Promise<string> =>
      prefix +
      (await client.requestBytes(Buffer.from(message), Buffer.from(prefix).readInt32BE())).toString();
    const challenge = await send('n,,n=al,r=xy', 'r=xy');
    const { proof, verifier } = computeScramProof('n=al,r=xy', 'secret', challenge);
    assert.equal(await send(proof, verifier.slice(0, 4)), verifier);
    assert.equal((await metadata(client)).brokers.length, 1);
  }));

test('closes an unauthenticated connection on a normal request, a large frame, a timeout or too many requests', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const [requesting, oversized, silent, repeating] = [
      await connectToSaslListener(cluster),
      await connectToSaslListener(cluster),
      await connectToSaslListener(cluster),
      await connectToSaslListener(cluster),
    ];
    await assert.rejects(metadata(requesting), DisconnectedError);
    oversized.sendBytes(Buffer.from([0, 8, 0, 1]));
    await oversized.whenClosed;
    const software = { clientSoftwareName: 'a', clientSoftwareVersion: '1' };
    for (let i = 0; i < MAX_UNAUTHENTICATED_REQUESTS; i++)
      await sendRequest(repeating, apiVersionsRequest, apiVersionsResponse, software);
    await assert.rejects(
      sendRequest(repeating, apiVersionsRequest, apiVersionsResponse, software),
      DisconnectedError,
    );
    assert.equal(silent.isClosed, false);
    await cluster.sleep(AUTHENTICATION_TIMEOUT_MS + 10_000);
    assert.equal(silent.isClosed, true);
    assert.equal(cluster.logged.length, 4);
  }));

test('moldau.max.connections.per.user limits one user without affecting others', () =>
  simulate({ config: [...CONFIG, 'moldau.max.connections.per.user=2'] }, async (cluster) => {
    for (const name of ['al', 'bo']) await createUser(cluster, name, 'secret');
    const connectAs = async (name: string): Promise<SimulatedClient> => {
      const client = await connectToSaslListener(cluster);
      await handshake(client, 'PLAIN');
      assert.equal((await authenticate(client, `\0${name}\0secret`)).errorCode, 0);
      return client;
    };
    const [first, second] = [await connectAs('al'), await connectAs('al')];
    for (const client of [first, second, await connectAs('bo')]) await metadata(client);
    await assert.rejects(metadata(await connectAs('al')), DisconnectedError);
    first.disconnect();
    await cluster.sleep(20);
    await metadata(await connectAs('al'));
    assert.match(cluster.logged.join(), /moldau\.max\.connections\.per\.user=2/);
  }));

test('an expired session must reauthenticate before any other request', () =>
  simulate({ config: [...CONFIG, 'connections.max.reauth.ms=5000'] }, async (cluster) => {
    await createUser(cluster, 'al', 'secret');
    const client = await connectToSaslListener(cluster);
    const authenticatePlain = async () => {
      await handshake(client, 'PLAIN');
      return await authenticate(client, '\0al\0secret');
    };
    assert.equal((await authenticatePlain()).sessionLifetimeMs, 5000);
    await cluster.sleep(4000);
    assert.equal((await authenticatePlain()).sessionLifetimeMs, 5000);
    await cluster.sleep(4000);
    assert.equal((await metadata(client)).brokers.length, 1);
    await cluster.sleep(2000);
    await assert.rejects(metadata(client), DisconnectedError);
  }));

test('reauthentication gets the full authentication timeout on an old connection', () =>
  simulate({ config: [...CONFIG, 'connections.max.reauth.ms=3600000'] }, async (cluster) => {
    await createUser(cluster, 'al', 'secret');
    const client = await connectToSaslListener(cluster);
    for (let i = 0; i < 4; i++) {
      await handshake(client, 'PLAIN');
      await cluster.sleep(AUTHENTICATION_TIMEOUT_MS / 2);
      assert.equal((await authenticate(client, '\0al\0secret')).errorCode, 0);
    }
    await handshake(client, 'PLAIN');
    await cluster.sleep(2 * AUTHENTICATION_TIMEOUT_MS);
    assert.equal(client.isClosed, true);
  }));

test("no password gives the built-in worker's principal, which bypasses ACLs", () => {
  const jaas =
    'listener.name.in.plain.sasl.jaas.config=PlainLoginModule required user___moldau_connect="secret";';
  return simulate({ config: [...CONFIG, jaas] }, async (cluster) => {
    const client = await connectToSaslListener(cluster);
    await handshake(client, 'PLAIN');
    const { errorCode } = await authenticate(client, '\0__moldau_connect\0secret');
    assert.equal(errorName(errorCode), 'SASL_AUTHENTICATION_FAILED');
  });
});
