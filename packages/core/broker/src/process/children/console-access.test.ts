import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import { toScramCredential } from '../../security/scram-credentials.ts';
import { ConsoleAccess } from './console-access.ts';
import type { RunningBrokers } from '../start-brokers.ts';

const config = [
  'listeners=SASL_PLAINTEXT://:9092',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config=Module required user_static="a" user_both="b";',
];
const USERS = ['static', 'both', 'stored'];

/** Returns the credential version of each user, as a new process sees it. */
function describeVersions(running: RunningBrokers, clusterSecret: string | undefined): string[] {
  const brokers = running.brokers.map(({ context }) => ({ context: { ...context, clusterSecret } }));
  const access = new ConsoleAccess({ ...running, brokers } as unknown as RunningBrokers);
  return USERS.map((user) => access.describeUser(user).credentialVersion);
}

for (const clusterSecret of [undefined, 'secret'])
  test(`a restart ends only the sessions of static users, ${clusterSecret ? 'in a cluster' : 'in a single process'}`, () =>
    simulate({ config }, async (cluster) => {
      const bytes = new Uint8Array(32);
      const added = ['both', 'stored'].map((name) =>
        toScramCredential({ name, mechanism: 1, iterations: 4096, salt: bytes, saltedPassword: bytes }),
      );
      await cluster.running.brokers[0]!.context.metadata.propose(() => ({
        changes: [{ kind: 'scram-credentials-changed', added, removed: [] }],
        response: undefined,
      }));
      const before = describeVersions(cluster.running, clusterSecret);
      const findChanged = (): string[] =>
        describeVersions(cluster.running, clusterSecret).flatMap((version, i) =>
          version === before[i] ? [] : USERS[i]!,
        );
      // The brokers of a cluster agree. A single process does not depend on a write to its metadata.
      assert.deepEqual(findChanged(), clusterSecret === undefined ? ['static', 'both'] : []);
      await cluster.stop();
      await cluster.start();
      assert.deepEqual(findChanged(), ['static', 'both']);
    }));
