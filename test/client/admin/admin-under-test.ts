// The shared fixture of the admin tests: a cluster, a connection to it, and an admin client.
import { after, before } from 'node:test';
import { createAdmin } from '@moldau/client/admin';
import type { Admin } from '@moldau/client';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import { clusterUnderTest, type ClusterUnderTest } from '../cluster-under-test.ts';

export interface AdminUnderTest {
  readonly testCluster: ClusterUnderTest;
  readonly cluster: OpenCluster;
  readonly admin: Admin;
}

/** Call this once at the top of a file. The returned object is populated in a `before` hook. */
export function adminUnderTest(): AdminUnderTest {
  const fixture: { -readonly [Name in keyof AdminUnderTest]?: AdminUnderTest[Name] } = {};
  before(async () => {
    fixture.testCluster = await clusterUnderTest();
    fixture.cluster = openCluster({ brokers: fixture.testCluster.brokers, clientId: 'admin-test' });
    fixture.admin = createAdmin(fixture.cluster);
  });
  after(async () => {
    await fixture.cluster?.close();
    await fixture.testCluster?.close();
  });
  return fixture as AdminUnderTest;
}
