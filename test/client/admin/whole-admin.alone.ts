// Tests every admin method against a multi-node Kafka cluster. This covers cases that need broker restarts,
// quorum changes, multiple log directories, ACLs or authentication. The *.integration.ts files cover the
// rest.
import assert from 'node:assert/strict';
import { after, before } from 'node:test';
import { aclTests } from './whole/acls.ts';
import { groupTests } from './whole/groups-and-transactions.ts';
import { KafkaCluster } from './whole/kafka-cluster.ts';
import { nodeFailureTests } from './whole/lost-nodes.ts';
import { placementTests } from './whole/placement.ts';
import { quorumTests } from './whole/quorum.ts';
import { AdminSuite } from './whole/scene.ts';
import { configTests } from './whole/settings.ts';
import { tokenTests } from './whole/tokens.ts';
import { userTests } from './whole/users-and-quotas.ts';

const suite = new AdminSuite(() => KafkaCluster.start());
before(() => suite.open());
after(() => suite.close());

quorumTests(suite);
placementTests(suite);
configTests(suite);
userTests(suite);
aclTests(suite);
tokenTests(suite);
groupTests(suite);
nodeFailureTests(suite);

suite.test('every admin method has been called', async ({ admin }) => {
  assert.deepEqual(suite.coverage.missing(admin), []);
});
