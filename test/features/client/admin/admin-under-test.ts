// The shared fixture of the admin tests: a cluster, a connection to it, and an admin client.
import { createAdmin } from '@moldau/client/admin';
import type { Admin } from '@moldau/client';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import { clusterForFile, type ClusterUnderTest } from '../cluster-under-test.ts';

export interface AdminUnderTest {
  readonly testCluster: ClusterUnderTest;
  readonly cluster: OpenCluster;
  readonly admin: Admin;
}

/** Call this once at the top of a file. */
export async function adminUnderTest(): Promise<AdminUnderTest> {
  const testCluster = await clusterForFile();
  const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers, clientId: 'admin-test' }));
  return { testCluster, cluster, admin: createAdmin(cluster) };
}
