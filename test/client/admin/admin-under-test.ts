// The shared fixture of the admin tests: a cluster, a connection to it, and an admin client.
import { after, before } from 'node:test';
import { createAdmin, type Admin } from '@moldau/client/admin/admin.ts';
import { openCluster, type OpenCluster } from '@moldau/client/cluster/open-cluster.ts';
import { clusterUnderTest, type ClusterUnderTest } from '../cluster-under-test.ts';

export interface AdminUnderTest {
  readonly under: ClusterUnderTest;
  readonly cluster: OpenCluster;
  readonly admin: Admin;
}

/** Call this once at the top of a file. The returned object is populated in a `before` hook. */
export function adminUnderTest(): AdminUnderTest {
  const made: { -readonly [Name in keyof AdminUnderTest]?: AdminUnderTest[Name] } = {};
  before(async () => {
    made.under = await clusterUnderTest();
    made.cluster = openCluster({ brokers: made.under.brokers, clientId: 'admin-test' });
    made.admin = createAdmin(made.cluster);
  });
  after(async () => {
    await made.cluster?.close();
    await made.under?.close();
  });
  return made as AdminUnderTest;
}
