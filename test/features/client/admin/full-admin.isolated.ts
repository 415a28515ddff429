// Tests every admin method against a multi-node Kafka cluster. This covers cases that need broker restarts,
// quorum changes, multiple log directories, ACLs or authentication. The *.integration.ts files cover the
// rest.
import assert from 'node:assert/strict';
import { after, before } from 'node:test';
import { aclTests } from './full/acls.ts';
import { groupTests } from './full/groups-and-transactions.ts';
import { KafkaCluster } from './full/kafka-cluster.ts';
import { nodeFailureTests } from './full/node-failures.ts';
import { placementTests } from './full/placement.ts';
import { quorumTests } from './full/quorum.ts';
import { AdminSuite } from './full/admin-suite.ts';
import { configTests } from './full/configs.ts';
import { tokenTests } from './full/tokens.ts';
import { userTests } from './full/users-and-quotas.ts';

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
