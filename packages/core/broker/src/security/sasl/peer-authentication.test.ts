// Tests that brokers authenticate to each other and are not subject to client ACLs.
import assert from 'node:assert/strict';
import test from 'node:test';
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { SeededRandom } from '@moldau/runtime/simulated';
import { createAclsRequest, createAclsResponse, newAclCreation } from '@moldau/protocol/messages/create-acls';
import {
  AclOperation,
  CLUSTER_NAME,
  WILDCARD_PRINCIPAL,
  PermissionType,
  ResourceType,
} from '@moldau/protocol/acls';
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
import { SimulatedMachines } from '../../../test-support/machines/simulated-machines.ts';
import { BROKER_PRINCIPAL } from '../acls/access-control.ts';
import { computePeerProof, peerExchange, toWorkerCredentials } from './peer-authentication.ts';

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

const PROCESS = { id: 'one', secret: 'secret' };
const BINDING = Buffer.from('this connection');

/** Sends an ID and then a proof to a responder that knows PROCESS. Returns the principal, if it accepts. */
async function authenticateAs(
  { id, secret }: typeof PROCESS,
  role: 'asks' | 'asked' = 'asks',
  binding = BINDING,
): Promise<string | undefined> {
  const findSecret = async (wanted: string) => (wanted === PROCESS.id ? PROCESS.secret : undefined);
  const exchange = peerExchange({ findSecret }, new SeededRandom(1), () => BINDING);
  const nonce = 'n'.repeat(32);
  const challenge = await exchange.next(Buffer.from(`${id} ${nonce}`));
  assert(challenge.kind === 'challenge');
  const nonces = [nonce, Buffer.from(challenge.response).toString().split(' ')[0]!] as const;
  const step = await exchange.next(Buffer.from(computePeerProof(role, secret, { nonces, binding })));
  return step.kind === 'accepted' ? step.user : undefined;
}

test('the responder accepts only a proof of the right secret, role and TLS connection', async () => {
  assert.equal(await authenticateAs(PROCESS), BROKER_PRINCIPAL);
  assert.equal(await authenticateAs({ ...PROCESS, secret: 'another' }), undefined);
  assert.equal(await authenticateAs(PROCESS, 'asked'), undefined);
  assert.equal(await authenticateAs(PROCESS, 'asks', Buffer.from('another connection')), undefined);
});

test("a Connect worker's secret gives the worker's principal, and never the brokers'", async () => {
  const worker = toWorkerCredentials(PROCESS);
  assert.equal(await authenticateAs(worker), BUILT_IN_CONNECT.user);
  assert.equal(await authenticateAs({ ...worker, id: PROCESS.id }), undefined);
});
