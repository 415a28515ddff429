// Revocation through the wire, on three brokers. test/robustness/cluster/operations/security-cases.ts covers
// separate processes.
import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import test from 'node:test';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '@moldau/protocol/messages/create-delegation-token';
import { ErrorCode, OVERRIDE_STATIC_PASSWORD as OVERRIDE } from '@moldau/protocol';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '@moldau/protocol/messages/expire-delegation-token';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { scramKey } from '../metadata-image/credentials.ts';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { createTopic, fetch } from '../../test-support/requests/topics.ts';
import {
  authenticate,
  handshake,
  authenticateWithScram,
  computeScramProof,
} from '../../test-support/requests/sasl.ts';
import { DisconnectedError, type SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { ensureUser } from '../process/first-user.ts';
import { validUntilMs } from './revocation.ts';
import { alterCredentials, MAX_CREDENTIALS, MAX_STATIC_OVERRIDES } from './scram-credentials.ts';

const config = [
  'listeners=SASL_PLAINTEXT://broker:9092,PLAINTEXT://broker:9093',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS;User:root;User:gone',
  'delegation.token.secret.key=key',
];
const PROPAGATION_MS = 200;

function upsertion(name: string, password = 'pw', mechanism = 1) {
  const salt = Buffer.from('salt');
  const saltedPassword = pbkdf2Sync(password, salt, 4096, 32, 'sha256');
  return { name, mechanism, iterations: 4096, salt, saltedPassword };
}

const createToken = (client: SimulatedClient, owner?: string) =>
  sendRequest(
    client,
    createDelegationTokenRequest,
    createDelegationTokenResponse,
    owner === undefined ? {} : { ownerPrincipalType: 'User', ownerPrincipalName: owner },
  );
const expireToken = (client: SimulatedClient, { hmac }: { hmac: Uint8Array }, expiryTimePeriodMs = -1) =>
  sendRequest(client, expireDelegationTokenRequest, expireDelegationTokenResponse, {
    hmac,
    expiryTimePeriodMs,
  });

/** Each broker has two ports: SASL, then PLAINTEXT. */
async function setUp(cluster: SimulatedCluster) {
  const admin = await cluster.connect(1);
  const alterUsers = async (fields: object): Promise<void> => {
    const { results } = await sendRequest(
      admin,
      alterUserScramCredentialsRequest,
      alterUserScramCredentialsResponse,
      fields,
    );
    assert.ok(results.every(({ errorCode }) => errorCode === 0));
    await cluster.sleep(PROPAGATION_MS);
  };
  await alterUsers({ upsertions: ['root', 'gone', 'bob'].map((name) => upsertion(name)) });
  const scram = async (user: string, broker = 0, password = 'pw', extension = '') => {
    const client = await cluster.connect(2 * broker);
    assert.equal((await authenticateWithScram(client, user, password, extension)).errorCode, 0);
    return client;
  };
  const withToken = ({ tokenId, hmac }: { tokenId: string; hmac: Uint8Array }, broker = 0) =>
    scram(tokenId, broker, Buffer.from(hmac).toString('base64'), ',tokenauth=true');
  const deleteUser = (name: string) => alterUsers({ deletions: [{ name, mechanism: 1 }] });
  return { admin, alterUsers, deleteUser, scram, withToken };
}

test('deleting a user closes its SCRAM, PLAIN and token connections on every broker, and no others', () =>
  simulate({ config, brokers: 3 }, async (cluster) => {
    const { deleteUser, scram, withToken } = await setUp(cluster);
    const [deleted, bob] = [await scram('gone'), await scram('bob', 1)];
    const plain = await cluster.connect(2);
    await handshake(plain, 'PLAIN');
    assert.equal((await authenticate(plain, '\0gone\0pw')).errorCode, 0);
    const [own, forBob, bobs] = [
      await createToken(deleted),
      await createToken(deleted, 'bob'),
      await createToken(bob),
    ];
    const revoked = [
      deleted,
      plain,
      await scram('gone', 2),
      await withToken(own, 1),
      await withToken(forBob, 2),
    ];
    const others = [bob, await withToken(bobs)];
    await deleteUser('gone');
    assert.deepEqual(
      revoked.map(({ isClosed }) => isClosed),
      [true, true, true, true, true],
    );
    assert.deepEqual(
      others.map(({ isClosed }) => isClosed),
      [false, false],
    );
    const { delegationTokens } = cluster.running.brokers[0]!.context.metadata.image;
    assert.deepEqual([...delegationTokens.keys()], [bobs.tokenId]);
  }));

test('a waiting fetch of a deleted user gets no response', () =>
  simulate({ config }, async (cluster) => {
    const { admin, deleteUser, scram } = await setUp(cluster);
    await createTopic(admin, 'pay');
    const waiting = fetch(await scram('gone'), 'pay', 0, { maxWaitMs: 60_000, minBytes: 1 });
    await Promise.all([assert.rejects(waiting, DisconnectedError), deleteUser('gone')]);
  }));

test('a password change keeps established connections', () =>
  simulate({ config }, async (cluster) => {
    const { alterUsers, scram } = await setUp(cluster);
    const bob = await scram('bob');
    await alterUsers({ upsertions: [upsertion('bob', 'new')] });
    assert.equal((await createToken(bob)).errorCode, 0);
  }));

for (const [change, fields] of [
  ['deleted', { deletions: [{ name: 'bob', mechanism: 1 }] }],
  ['changed', { upsertions: [upsertion('bob', 'new')] }],
] as const)
  test(`a SCRAM exchange fails if the credential is ${change} between its two messages`, () =>
    simulate({ config }, async (cluster) => {
      const { alterUsers } = await setUp(cluster);
      const client = await cluster.connect();
      await handshake(client, 'SCRAM-SHA-256');
      const challenge = Buffer.from((await authenticate(client, 'n,,n=bob,r=x')).authBytes).toString();
      await alterUsers(fields);
      const result = authenticate(client, computeScramProof('n=bob,r=x', 'pw', challenge).proof);
      // The broker cannot tell a new password from a new salt, so the client must retry.
      if (change === 'changed') await assert.rejects(result, DisconnectedError);
      else assert.equal((await result).errorCode, ErrorCode.SASL_AUTHENTICATION_FAILED);
      const retried = await authenticateWithScram(await cluster.connect(), 'bob', 'pw');
      assert.equal(retried.errorCode, ErrorCode.SASL_AUTHENTICATION_FAILED);
      assert.doesNotMatch(cluster.logged.join(), /internal error/);
    }));

test('rejects no login that has begun before the startup users were created', () =>
  simulate({ config, startupUsers: ['bob'] }, async (cluster) => {
    const client = await cluster.connect();
    await handshake(client, 'SCRAM-SHA-256');
    const challenge = Buffer.from((await authenticate(client, 'n,,n=bob,r=x')).authBytes).toString();
    await setUp(cluster);
    await ensureUser(cluster.running.brokers[0]!, 'bob', 'pw');
    const { proof } = computeScramProof('n=bob,r=x', 'pw', challenge);
    await assert.rejects(authenticate(client, proof), DisconnectedError);
    const { requestMetrics } = cluster.running.brokers[0]!.context;
    assert.equal(requestMetrics.listener('SASL_PLAINTEXT').authenticationFailures, 1, 'it can be a guess');
    const wrong = await authenticateWithScram(await cluster.connect(), 'bob', 'wrong');
    assert.equal(wrong.errorCode, ErrorCode.SASL_AUTHENTICATION_FAILED);
  }));

test('a token requested while its user is being deleted is never left behind', async () => {
  for (let seed = 1; seed <= 8; seed++)
    await simulate({ config, seed }, async (cluster) => {
      const { deleteUser, scram } = await setUp(cluster);
      const deleted = await scram('gone');
      await Promise.allSettled([deleteUser('gone'), createToken(deleted)]);
      assert.equal(cluster.running.brokers[0]!.context.metadata.image.delegationTokens.size, 0);
    });
});

test("an administrator expires another user's token, which closes its connections, but cannot extend it", () =>
  simulate({ config, brokers: 2 }, async (cluster) => {
    const { scram, withToken } = await setUp(cluster);
    const [root, bob] = [await scram('root'), await scram('bob')];
    const [now, soon, roots] = [await createToken(bob), await createToken(bob), await createToken(root)];
    const clients = [await withToken(now, 1), await withToken(soon, 1)];
    assert.equal((await expireToken(bob, roots)).errorCode, ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH);
    assert.equal((await expireToken(root, soon, 3 * 86_400_000)).expiryTimestampMs, soon.expiryTimestampMs);
    assert.equal((await expireToken(root, now)).errorCode, 0);
    assert.equal((await expireToken(root, soon, 2000)).errorCode, 0);
    await cluster.sleep(PROPAGATION_MS);
    assert.deepEqual(
      clients.map(({ isClosed }) => isClosed),
      [true, false],
    );
    await cluster.sleep(2000);
    assert.equal(clients[1]!.isClosed, true);
  }));

const altered = (
  image: MetadataImage,
  ...[deletions, upsertions]: [Parameters<typeof alterCredentials>[1], Parameters<typeof alterCredentials>[2]]
) => applyChanges(image, alterCredentials(image, deletions, upsertions).changes);

test('a broker that sees deletion and recreation in one image still revokes the old credential', () => {
  const first = altered(emptyImage(), [], [upsertion('bob')]);
  const credential = first.scramCredentials.get(scramKey('bob', 1))!;
  const recreated = altered(altered(first, [{ name: 'bob', mechanism: 1 }], []), [], [upsertion('bob')]);
  assert.deepEqual(
    [validUntilMs(first, credential), validUntilMs(recreated, credential)],
    [Infinity, -Infinity],
  );
});

test('a full credential pool allows password changes, and no credential can be arbitrarily large', () => {
  const { scramCredentials } = altered(emptyImage(), [], [upsertion('bob')]);
  const full = {
    ...emptyImage(),
    scramCredentials: Object.defineProperty(new Map(scramCredentials), 'size', { value: MAX_CREDENTIALS }),
  };
  const large = { ...upsertion('ada'), salt: Buffer.alloc(2000) };
  assert.deepEqual(
    alterCredentials(full, [], [upsertion('bob', 'new'), upsertion('eve'), large]).response.map(
      ({ errorCode }) => errorCode,
    ),
    [ErrorCode.NONE, ErrorCode.POLICY_VIOLATION, ErrorCode.UNACCEPTABLE_CREDENTIAL],
  );
});

test('at the limit of overrides, only a name that is known or configured can be overridden', () => {
  const override = (name: string) => ({ ...upsertion(name), overridesStatic: true });
  const image = altered(emptyImage(), [], [override('known'), override('known2'), upsertion('scram')]);
  const withCount = (value: number) => ({
    ...image,
    staticOverrides: Object.defineProperty(new Map(image.staticOverrides), 'size', { value }),
  });
  const findRejected = ({ response }: ReturnType<typeof alterCredentials>) =>
    response.filter(({ errorCode }) => errorCode !== ErrorCode.NONE).map(({ user }) => user);
  const deletions = ['known', 'scram', 'static'].map(override);
  const upsertions = [...['known2', 'new', 'static2'].map(override), upsertion('kept')];
  const isStatic = (user: string): boolean => user.startsWith('static');
  const atLimit = alterCredentials(
    withCount(MAX_STATIC_OVERRIDES),
    deletions,
    upsertions,
    undefined,
    isStatic,
  );
  assert.deepEqual(findRejected(atLimit), ['scram', 'new']);
  const crossing = alterCredentials(withCount(MAX_STATIC_OVERRIDES - 1), [], ['a', 'b'].map(override));
  assert.deepEqual(findRejected(crossing), ['b']);
});

const STATIC_USERS = [
  ...config,
  'sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ' +
    'user_gone="static" user_root="static" user_app="static";',
];

/** Resolves to the connection, or to undefined if the broker rejects the password. */
async function tryPlain(cluster: SimulatedCluster, user: string, password: string, broker = 0) {
  const client = await cluster.connect(2 * broker);
  await handshake(client, 'PLAIN');
  return (await authenticate(client, `\0${user}\0${password}`)).errorCode === 0 ? client : undefined;
}

test("Kafka's tools leave the password in sasl.jaas.config valid, and the broker warns", () =>
  simulate({ config: STATIC_USERS }, async (cluster) => {
    const { deleteUser } = await setUp(cluster);
    cluster.logged.length = 0;
    for (const user of ['bob', 'gone']) await deleteUser(user);
    assert.match(
      cluster.logged.splice(0).join(),
      /^[^}]*"auth.static_password_remains","user":"gone"[^}]*}$/,
    );
    for (const user of ['gone', 'root']) assert.ok(await tryPlain(cluster, user, 'static'), user);
  }));

test('a removal ends the static password, connections and tokens of a user, with or without SCRAM', () =>
  simulate({ config: STATIC_USERS, brokers: 2 }, async (cluster) => {
    const { alterUsers, withToken } = await setUp(cluster);
    cluster.logged.length = 0;
    for (const name of ['gone', 'app']) {
      const connection = (await tryPlain(cluster, name, 'static', 1))!;
      const tokenConnection = await withToken(await createToken(connection), 1);
      await alterUsers({ deletions: [{ name, mechanism: 1, ...OVERRIDE }] });
      for (const client of [connection, tokenConnection])
        await assert.rejects(createToken(client), DisconnectedError);
      for (const broker of [0, 1]) assert.equal(await tryPlain(cluster, name, 'static', broker), undefined);
    }
    assert.ok(await tryPlain(cluster, 'root', 'static'));
  }));

test('a new password replaces the static one, keeps connections open, and adds no PLAIN user', () =>
  simulate({ config: STATIC_USERS, brokers: 2 }, async (cluster) => {
    const { alterUsers, deleteUser } = await setUp(cluster);
    cluster.logged.length = 0;
    const connection = (await tryPlain(cluster, 'app', 'static', 1))!;
    await alterUsers({
      upsertions: ['app', 'bob'].map((name) => ({ ...upsertion(name, 'new'), ...OVERRIDE })),
    });
    assert.equal(await tryPlain(cluster, 'app', 'static', 1), undefined);
    assert.equal(await tryPlain(cluster, 'bob', 'new', 1), undefined);
    assert.ok(await tryPlain(cluster, 'app', 'new', 1));
    assert.equal((await createToken(connection)).errorCode, 0);

    await deleteUser('app');
    await assert.rejects(createToken(connection), DisconnectedError);
    assert.equal(await tryPlain(cluster, 'app', 'static', 1), undefined);
  }));

test('a removal closes the connections of a user that has only a static password and no token', () =>
  simulate({ config: STATIC_USERS }, async (cluster) => {
    const { alterUsers } = await setUp(cluster);
    cluster.logged.length = 0;
    const connection = (await tryPlain(cluster, 'app', 'static'))!;
    await alterUsers({ deletions: [{ name: 'app', mechanism: 1, ...OVERRIDE }] });
    await assert.rejects(createToken(connection), DisconnectedError);
  }));

test('warns at startup about each configured password that is overridden', () =>
  simulate({ config: STATIC_USERS }, async (cluster) => {
    const { alterUsers } = await setUp(cluster);
    await alterUsers({ upsertions: ['app', 'bob'].map((name) => ({ ...upsertion(name), ...OVERRIDE })) });
    await cluster.stop();
    cluster.logged.length = 0;
    await cluster.start();
    const broker = cluster.running.brokers[0]!;
    assert.equal(await ensureUser(broker, 'bob', 'configured', 'unless-overridden'), 'exists');
    const warned = cluster.logged
      .splice(0)
      .map((line) => /static_password_ignored","users":(\[.*?])/.exec(line));
    assert.deepEqual(
      warned.map((match) => match?.[1]),
      ['["app"]', '["bob"]'],
    );
  }));
