// Compares every API's responses with those recorded from Kafka under the same ACLs. Each operation is
// granted alone and denied alone.
import assert from 'node:assert/strict';
import test from 'node:test';
import { allApis } from '@moldau/broker/handlers/all-apis.ts';
import type { SimulatedClient } from '@moldau/broker/testing/simulated-client.ts';
import { simulate, type SimulatedCluster } from '@moldau/broker/testing/simulated-cluster.ts';
import { askByName, requestCodec } from '../ask-by-name.ts';
import { differences, readAnswers, type Answers } from '../kept-answers.ts';
import { INTENDED } from './intended.ts';
import { prepare, walk, type Server } from './walk.ts';

const AUTHORIZER = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer';
const HOSTS = { admin: 'admin', client: 'client' };
/** Longer than any operation takes in the simulation. */
const SETTLE_MS = 100;

async function serverOf(cluster: SimulatedCluster): Promise<Server> {
  const clients: Record<string, SimulatedClient> = {
    admin: await cluster.connect(0, HOSTS.admin),
    client: await cluster.connect(0, HOSTS.client),
  };
  return {
    hosts: HOSTS,
    ask: (who, api, version, fields) => askByName(clients[who] as SimulatedClient, api, fields, version),
    settle: () => cluster.sleep(SETTLE_MS),
  };
}

async function ourAnswers(): Promise<Answers> {
  const apis = allApis();
  const settings = [
    AUTHORIZER,
    'allow.everyone.if.no.acl.found=true',
    'share.coordinator.state.topic.num.partitions=1',
  ];
  let answers: Answers = new Map();
  await simulate({ settings }, async (cluster) => {
    await prepare(await serverOf(cluster));
    // From here on, anything that no ACL allows is denied.
    settings[1] = 'allow.everyone.if.no.acl.found=false';
    await cluster.stop();
    await cluster.start();
    answers = await walk(await serverOf(cluster), (api) => apis.has(requestCodec(api).apiKey));
  });
  return answers;
}

test('responses match Kafka\'s for every set of ACLs', async () => {
  const kafka = readAnswers(new URL('kafka-answers.txt', import.meta.url));
  const found = new Map<string, string[]>();
  const used = new Set<string>();
  for (const { request, round, path, where, kafka: k, moldau: m } of differences(kafka, await ourAnswers())) {
    const intended = INTENDED.find(
      ({ request: begins, field }) =>
        request.startsWith(begins) && (path.endsWith(field) || where.includes(`${field}.`)),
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
