// Tests brokers with skewed wall clocks.
import assert from 'node:assert/strict';
import { connect } from '@moldau/client';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { numberedValues, until, type Deployment, type OperationsCase } from './deployment.ts';

const DAY_MS = 86_400_000;
const PARTITIONS = [0, 1, 2, 3];
const FLAGS = ['--set', 'log.retention.check.interval.ms=500'];

function startSkewed(deployment: Deployment, name: string, skewMs: number): Promise<BrokerProcess> {
  const script = `const now = Date.now; Date.now = () => now() + ${skewMs};`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(script)}` };
  return deployment.startBroker(name, { env, flags: FLAGS });
}

export const CLOCK_CASES: readonly OperationsCase[] = [
  {
    name: 'cluster-clock',
    async run(deployment) {
      // The broker with the slow clock timestamps the records. The broker with the fast clock then becomes
      // leader.
      const behind = await startSkewed(deployment, 'behind', -8 * DAY_MS);
      await using kafka = connect({ brokers: behind.bootstrap.split(',') });
      const configs = { 'message.timestamp.type': 'LogAppendTime' };
      await kafka.admin.topics.create({ topic: 'orders', partitions: PARTITIONS.length, configs });
      await kafka.admin.topics.create({ topic: 'expired', partitions: PARTITIONS.length });
      const records = PARTITIONS.flatMap((partition) =>
        numberedValues(0, 25).map((value) => ({ partition, value })),
      );
      await kafka.producer().sendMany('orders', records);
      const ahead = await startSkewed(deployment, 'ahead', 8 * DAY_MS);
      await behind.stop();
      await using next = connect({ brokers: ahead.bootstrap.split(',') });
      const startOffsets = async (topic: string): Promise<unknown[]> => {
        const requests = PARTITIONS.map((partition) => ({ topic, partition, at: 'earliest' as const }));
        return [...(await next.admin.offsets.list(requests))].map(({ value }) => value?.offset);
      };
      // The deletion of records that really have expired shows that retention has run. The second round
      // proves that the first has finished.
      for (const round of [1, 2]) {
        const timestamp = Date.now() - 7.5 * DAY_MS;
        await next.producer().sendMany(
          'expired',
          PARTITIONS.map((partition) => ({ partition, value: 'old', timestamp })),
        );
        await until('expired records are deleted', async () =>
          (await startOffsets('expired')).every((offset) => offset === round),
        );
      }
      assert.deepEqual(await startOffsets('orders'), [0, 0, 0, 0]);
      assert.match(ahead.log, /"partition.leader_changed","topic":"orders"/);
      assert.match(await deployment.log('ahead'), /"warn".*"clock.skew","skewMs":691\d{6}/);
      assert.match(await deployment.log('behind'), /"warn".*"clock.skew","skewMs":-691\d{6}/);
    },
  },
];
