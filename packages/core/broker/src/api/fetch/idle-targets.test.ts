import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import { type FetchRequest, newFetchRequest, newForgottenTopic } from '@moldau/protocol/messages/fetch';
import type { Partition } from '../../partition/partition.ts';
import type { LocalPartitionLog } from '../../storage/local/partition/local-partition-log.ts';
import { AUTHORIZER_CONFIG, connectAsAlice } from '../../../test-support/authorized-cluster.ts';
import { recordsIn, testBatch } from '../../../test-support/batches.ts';
import { simulateMachines } from '../../../test-support/machines/simulated-machines.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import {
  buildFetchRequest,
  createTopic,
  findLeaderIndex,
  produce,
  sendFetch,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const at = (offset: number, ...topics: string[]) => ({
  topics: topics.flatMap((topic) => buildFetchRequest(topic, offset).topics),
});

class Session {
  client: SimulatedClient;
  sessionId = 0;
  #epoch = 0;

  constructor(client: SimulatedClient) {
    this.client = client;
  }

  /** Returns `topic start-end values` or `topic error` for each partition of the response. */
  async fetch(fields: Partial<FetchRequest> = {}): Promise<string[]> {
    const request = newFetchRequest({
      sessionId: this.sessionId,
      sessionEpoch: this.#epoch++,
      minBytes: 1,
      ...fields,
    });
    const { errorCode, sessionId, responses } = await sendFetch(this.client, request);
    if (errorCode !== ErrorCode.NONE) return [errorName(errorCode)];
    this.sessionId = sessionId;
    return responses.map(({ topic, partitions }) => {
      const data = partitions[0]!;
      if (data.errorCode !== ErrorCode.NONE) return `${topic} ${errorName(data.errorCode)}`;
      const values = recordsIn(data.records).map(({ value }) => value);
      return [topic, `${data.logStartOffset}-${data.highWatermark}`, ...values].join(' ');
    });
  }
}

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly admin: SimulatedClient;
  readonly session: Session;
  readonly a: Partition;
  readonly b: Partition;
}

/** Runs `body` with a session that has read the one record of each of the topics `a` and `b`. */
const withIdleSession = (body: (fixture: Fixture) => Promise<void>): Promise<void> =>
  simulate({ config: AUTHORIZER_CONFIG }, async (cluster) => {
    const admin = await cluster.connect();
    for (const topic of ['a', 'b']) {
      await createTopic(admin, topic);
      await produce(admin, topic, testBatch(['old']));
    }
    const session = new Session(await cluster.connect());
    assert.deepEqual(await session.fetch(at(1, 'a', 'b')), ['a 0-1', 'b 0-1']);
    const [a, b] = cluster.running.brokers[0]!.context.partitions.all();
    await body({ cluster, admin, session, a: a!, b: b! });
  });

test('a session does not visit an idle partition, until the client seeks in it', () =>
  withIdleSession(async ({ admin, session, a }) => {
    const waiting = session.fetch({ maxWaitMs: 60_000 });
    await produce(admin, 'b', testBatch(['new']));
    assert.deepEqual(await waiting, ['b 0-2 new']);
    assert.deepEqual(await session.fetch(at(2, 'b')), []);
    assert.equal(a.traffic.fetchRequests, 1);
    assert.deepEqual(await session.fetch(at(0, 'a')), ['a 0-1 old']);
  }));

test('partitions take turns in a small response, whichever changed first', () =>
  withIdleSession(async ({ admin, session }) => {
    await session.fetch();
    for (const topic of ['b', 'a']) await produce(admin, topic, testBatch(['new']));
    assert.deepEqual(await session.fetch({ maxBytes: 1 }), ['a 0-2 new', 'b 0-2']);
    assert.deepEqual(await session.fetch({ maxBytes: 1 }), ['b 0-2 new']);
    assert.deepEqual(await session.fetch({ maxBytes: 1 }), ['a 0-2 new']);
  }));

test('an idle partition reports a new log start offset, and that it is offline', () =>
  withIdleSession(async ({ session, a, b }) => {
    await a.log.deleteBefore(1);
    assert.deepEqual(await session.fetch({ maxWaitMs: 10 }), ['a 1-1']);
    (b.log as LocalPartitionLog).state.takeOffline(new Error('a file is missing'));
    assert.deepEqual(await session.fetch(), ['b KAFKA_STORAGE_ERROR']);
  }));

test('an idle partition is denied to another principal, and after a change of the ACLs', () =>
  withIdleSession(async ({ cluster, admin, session }) => {
    const addAcl = (permissionType: number) =>
      sendRequest(admin, createAclsRequest, createAclsResponse, {
        creations: [
          {
            resourceType: ResourceType.TOPIC,
            resourceName: 'a',
            resourcePatternType: PatternType.LITERAL,
            principal: 'User:alice',
            host: '*',
            operation: AclOperation.READ,
            permissionType,
          },
        ],
      });
    await addAcl(PermissionType.ALLOW);
    await session.fetch();
    session.client = await connectAsAlice(cluster);
    assert.deepEqual(await session.fetch(), ['b TOPIC_AUTHORIZATION_FAILED']);
    await addAcl(PermissionType.DENY);
    assert.deepEqual(await session.fetch(), ['a TOPIC_AUTHORIZATION_FAILED', 'b TOPIC_AUTHORIZATION_FAILED']);
  }));

test('a forgotten partition, a closed session and a finished full fetch watch nothing', () =>
  withIdleSession(async ({ cluster, admin, session, a, b }) => {
    await session.fetch({ forgottenTopicsData: [newForgottenTopic({ topic: 'a', partitions: [0] })] });
    assert.deepEqual([a.hasWaiters, b.hasWaiters], [false, true]);
    const full = session.fetch({ ...at(1, 'a', 'b'), sessionEpoch: -1, maxWaitMs: 60_000 });
    await cluster.sleep(100);
    await produce(admin, 'b', testBatch(['new']));
    assert.deepEqual(await full, ['a 0-1', 'b 0-2 new']);
    assert.deepEqual([a.hasWaiters, b.hasWaiters], [false, false]);
  }));

test('a session rejects a second fetch while one waits, and its eviction ends the wait', () =>
  withIdleSession(async ({ cluster, admin, session, a }) => {
    const waiting = session.fetch({ maxWaitMs: 60_000 });
    await cluster.sleep(100);
    session.client = admin;
    assert.deepEqual(await session.fetch(), ['INVALID_FETCH_SESSION_EPOCH']);
    cluster.running.brokers[0]!.context.fetchSessions.remove(session.sessionId);
    assert.deepEqual(await Promise.race([waiting, cluster.sleep(100)]), []);
    assert.equal(a.hasWaiters, false);
  }));

test('a follower keeps an idle partition open for a session', () =>
  simulateMachines({ seed: 1, machines: 2 }, async (machines) => {
    const admin = await machines.connect();
    await createTopic(admin, 'a', 1, {}, 2);
    const leader = await findLeaderIndex(machines, admin, 'a', 0);
    await produce(await machines.connect(leader), 'a', testBatch(['old']));
    const rackId = machines.getRack(1 - leader);
    const session = new Session(await machines.connect(1 - leader));
    while ((await session.fetch({ ...at(1, 'a'), rackId }))[0] !== 'a 0-1') await machines.sleep(10);
    assert.deepEqual(await session.fetch({ rackId, maxWaitMs: 11_000 }), []);
  }));
