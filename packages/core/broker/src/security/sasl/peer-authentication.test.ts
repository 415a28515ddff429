// Tests that brokers authenticate to each other and are not subject to client ACLs.
import assert from 'node:assert/strict';
import test from 'node:test';
import { createAclsRequest, createAclsResponse, newAclCreation } from '@moldau/protocol/messages/create-acls';
import {
  AclOperation,
  CLUSTER_NAME,
  WILDCARD_PRINCIPAL,
  PermissionType,
  ResourceType,
} from '@moldau/protocol/acls';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import type { Dialer } from '@moldau/runtime';
import { testAcl } from '@moldau/protocol/test-support';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { createTopic, findLeaderIndex, produce } from '../../../test-support/requests/topics.ts';
import {
  addPartitions,
  endTransaction,
  initProducerWithRetry,
  transactional,
  connectToTxnCoordinator,
  transactionState,
} from '../../../test-support/requests/transactions.ts';
import {
  LEGACY_MEMBER_ID,
  machineSecret,
  SimulatedMachines,
  simulateMachines,
} from '../../../test-support/machines/simulated-machines.ts';
import { createMemberDialer } from '../../peers/authenticated-dial.ts';
import { PeerConnection, UPGRADE_CHECK_INTERVAL_MS } from '../../peers/peer-connection.ts';
import { InProcessConnections } from '../../peers/peers.ts';
import type { Membership } from './peer-authentication.ts';

const TOPIC = 'orders';

for (const [description, config] of [
  ['plaintext listener', []],
  [
    'SASL listener',
    [
      'listeners=PLAINTEXT://:9092,IN://{machine}:9093',
      'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms=PLAIN',
      'inter.broker.listener.name=IN',
    ],
  ],
] as const) {
  test(`${description}: a transaction across machines completes although CLUSTER_ACTION is denied to all users`, async () => {
    const machines = new SimulatedMachines({
      seed: 1,
      machines: 3,
      config: [
        'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'allow.everyone.if.no.acl.found=true',
        ...config,
      ],
    });
    await machines.scheduler.run(
      (async () => {
        await machines.startAll();
        const client = await machines.connect();
        await createTopic(client, TOPIC, 3);
        const acl = testAcl({
          principal: WILDCARD_PRINCIPAL,
          resourceType: ResourceType.CLUSTER,
          resourceName: CLUSTER_NAME,
          operation: AclOperation.CLUSTER_ACTION,
          permissionType: PermissionType.DENY,
        });
        const creation = newAclCreation({ ...acl, resourcePatternType: acl.patternType });
        const { results } = await sendRequest(client, createAclsRequest, createAclsResponse, {
          creations: [creation],
        });
        assert.equal(results[0]?.errorCode, 0);
        await machines.sleep(1000);
        const coordinator = await connectToTxnCoordinator(machines, client, 'copy');
        const producer = await initProducerWithRetry(machines, coordinator, 'copy');
        await addPartitions(coordinator, producer, TOPIC, [0, 1, 2]);
        const leaders = new Set<number>();
        for (const partition of [0, 1, 2]) {
          const leader = await findLeaderIndex(machines, client, TOPIC, partition);
          leaders.add(leader);
          const { errorCode } = await produce(
            await machines.connect(leader),
            TOPIC,
            transactional(['a'], producer),
            {
              partition,
              transactionalId: 'copy',
            },
          );
          assert.equal(errorCode, 0);
        }
        assert.equal(leaders.size, 3);
        await endTransaction(coordinator, producer, true);
        await machines.sleep(2000);
        assert.equal(await transactionState(coordinator, 'copy'), 'CompleteCommit');
      })(),
    );
  });
}

/** Connects to the first machine in both ways that a process does. Returns the number of open connections. */
async function connectAsMember(machines: SimulatedMachines, membership: Membership): Promise<() => number> {
  const {
    random,
    scheduler: { clock },
  } = machines;
  let openCount = 0;
  const network: Dialer = {
    connect: (address, open) =>
      machines.network.host('member').connect(address, (connection) => {
        const handler = open(connection);
        openCount += 1;
        const closed = (error: Error | undefined): void => {
          openCount -= 1;
          handler.closed(error);
        };
        return { ...handler, closed };
      }),
  };
  const ignoreAll = () => ({ data() {}, drain() {}, closed() {} });
  await createMemberDialer(network, membership, random, clock).connect(machines.address(0), ignoreAll);
  await new PeerConnection({
    network,
    clock,
    random,
    membership,
    clientId: 'member',
    inProcessConnections: new InProcessConnections(),
    address: () => machines.address(0),
    requestTimeoutMs: 1000,
    reconnectBackoffMs: 0,
    reconnectBackoffMaxMs: 0,
  }).request(apiVersionsRequest, apiVersionsResponse, newApiVersionsRequest({}));
  return () => openCount;
}

const member = (id: string): Membership => ({
  id,
  secret: machineSecret(id),
  findSecret: async () => undefined,
  findLegacySecret: async () => undefined,
});

function withTwoMachines(run: (machines: SimulatedMachines) => Promise<void>): Promise<void> {
  return simulateMachines({ seed: 1, machines: 2 }, run);
}

test('closes the connections that used the secret of an older process when a process leaves', () =>
  withTwoMachines(async (machines) => {
    const legacy = await connectAsMember(machines, member(LEGACY_MEMBER_ID));
    const current = await connectAsMember(machines, member('current'));
    await machines.sleep(1000);
    assert.deepEqual([legacy(), current()], [2, 2]);
    await machines.stop(1);
    await machines.sleep(1000);
    assert.deepEqual([legacy(), current()], [0, 2]);
  }));

test('closes a connection whose responder knew only the stored secret when the upgrade is complete', () =>
  withTwoMachines(async (machines) => {
    let stored: string | undefined = machineSecret('a');
    const findLegacySecret = async () => stored;
    const legacy = await connectAsMember(machines, { ...member('a'), secret: 'derived', findLegacySecret });
    const current = await connectAsMember(machines, { ...member('a'), findLegacySecret });
    await machines.sleep(3 * UPGRADE_CHECK_INTERVAL_MS);
    assert.deepEqual([legacy(), current()], [2, 2]);
    stored = undefined;
    await machines.sleep(2 * UPGRADE_CHECK_INTERVAL_MS);
    assert.deepEqual([legacy(), current()], [0, 2]);
  }));
