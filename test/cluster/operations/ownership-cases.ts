// Cases for bucket ownership, backup and restore, and a PostgreSQL failover that loses commits.
import assert from 'node:assert/strict';
import { numberedValues, type Deployment, type OperationsCase } from './deployment.ts';

export const OWNERSHIP_CASES: readonly OperationsCase[] = [{ name: 'restart', short: true, run: restart }];

async function restart(deployment: Deployment): Promise<void> {
  const values = numberedValues(0, 40, 100_000);
  const first = await deployment.startBroker('a');
  await deployment.createTopic(first, 'orders');
  await deployment.produce(first, 'orders', values);
  await first.kill();
  assert.deepEqual(await deployment.consume(await deployment.startBroker('a'), 'orders'), values);
}
