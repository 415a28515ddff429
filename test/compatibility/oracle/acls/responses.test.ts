// Tier: slow, because it takes many seconds.
// Compares every API's responses with those recorded from Kafka under the same ACLs. Each operation is
// granted alone and denied alone.
import assert from 'node:assert/strict';
import test from 'node:test';
import { allApis } from '@moldau/broker/test-support/internals';
import { simulate, type SimulatedClient, type SimulatedCluster } from '@moldau/broker/test-support';
import { requestByName, requestCodec } from '../request-by-name.ts';
import { differences, readResponses, type RecordedResponses } from '../recorded-responses.ts';
import { INTENDED } from './intended.ts';
import { prepare, runRounds, type Server } from './run-rounds.ts';

const AUTHORIZER = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer';
const HOSTS = { admin: 'admin', client: 'client' };
/** Longer than any operation takes in the simulation. */
const PROPAGATION_MS = 100;

async function connectServer(cluster: SimulatedCluster): Promise<Server> {
  const clients: Record<string, SimulatedClient> = {
    admin: await cluster.connect(0, HOSTS.admin),
    client: await cluster.connect(0, HOSTS.client),
  };
  return {
    hosts: HOSTS,
    send: (role, api, version, fields) =>
      requestByName(clients[role] as SimulatedClient, api, fields, version),
    awaitPropagation: () => cluster.sleep(PROPAGATION_MS),
  };
}

async function moldauResponses(): Promise<RecordedResponses> {
  const apis = allApis();
  const config = [
    AUTHORIZER,
    'allow.everyone.if.no.acl.found=true',
    'share.coordinator.state.topic.num.partitions=1',
  ];
  let responses: RecordedResponses = new Map();
  await simulate({ config }, async (cluster) => {
    await prepare(await connectServer(cluster));
    // From here on, anything that no ACL allows is denied.
    config[1] = 'allow.everyone.if.no.acl.found=false';
    await cluster.stop();
    await cluster.start();
    responses = await runRounds(await connectServer(cluster), (api) => apis.has(requestCodec(api).apiKey));
  });
  return responses;
}

test("responses match Kafka's for every set of ACLs", async () => {
  const kafka = readResponses(new URL('kafka-responses.txt', import.meta.url));
  const found = new Map<string, string[]>();
  const used = new Set<string>();
  for (const { request, round, path, where, kafka: k, moldau: m } of differences(
    kafka,
    await moldauResponses(),
  )) {
    const intended = INTENDED.find(
      ({ request: prefix, field }) =>
        request.startsWith(prefix) && (path.endsWith(field) || where.includes(`${field}.`)),
    );
    if (intended !== undefined) {
      used.add(intended.reason);
      continue;
    }
    const difference = `${request}: ${where}: Kafka ${k}, Moldau ${m}`;
    found.set(difference, [...(found.get(difference) ?? []), round]);
  }
  const lines = [...found].map(([difference, rounds]) => `${difference} (${rounds.length}: ${rounds[0]})`);
  assert.deepEqual(lines, []);
  assert.deepEqual(
    INTENDED.filter(({ reason }) => !used.has(reason)),
    [],
    'intended differences that no longer occur',
  );
});
