// Tests every admin method against a multi-node Kafka cluster. This covers cases that need broker restarts,
// quorum changes, multiple log directories, ACLs or authentication. The *.integration.ts files cover the
// rest.
import assert from 'node:assert/strict';
import { after, before } from 'node:test';
import { aclTests } from './whole/acls.ts';
import { groupTests } from './whole/groups-and-transactions.ts';
import { KafkaCluster } from './whole/kafka-cluster.ts';
import { lostNodesTests } from './whole/lost-nodes.ts';
import { placementTests } from './whole/placement.ts';
import { quorumTests } from './whole/quorum.ts';
import { Scene } from './whole/scene.ts';
import { settingsTests } from './whole/settings.ts';
import { tokenTests } from './whole/tokens.ts';
import { userTests } from './whole/users-and-quotas.ts';

const scene = new Scene(() => KafkaCluster.start());
before(() => scene.open());
after(() => scene.close());

quorumTests(scene);
placementTests(scene);
settingsTests(scene);
userTests(scene);
aclTests(scene);
tokenTests(scene);
groupTests(scene);
lostNodesTests(scene);

scene.test('every admin method has been called', async ({ admin }) => {
  assert.deepEqual(scene.called.missing(admin), []);
});
