// The faults of the monitoring suite, and the alerts that each must raise. A fault is removed in the way that
// docs/operations/runbook.md describes.
import assert from 'node:assert/strict';
import { rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { buildBatch } from '@moldau/protocol/records';
import { eventually } from '@moldau/runtime/test-support';
import { runCommand } from '../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../harness/wait.ts';
import { WireClient } from '../harness/wire-client.ts';
import { produceBatch } from '../hostile/fixture.ts';
import type { Deployment, DeploymentName } from './deployment.ts';
import { GROUP, RETRY_MS, type Workload } from './workload.ts';

/** The labels that a firing alert must have. */
type ExpectedAlert = { readonly alertname: string } & Readonly<Record<string, string>>;

interface InjectedFault {
  /** All of these must fire. */
  readonly expected: readonly ExpectedAlert[];
  readonly remove: () => Promise<unknown>;
}

export interface Fault {
  readonly name: string;
  /** The deployments that get the fault. `--short` uses only the first. */
  readonly on: readonly DeploymentName[];
  readonly fullFormOnly?: true;
  /** Alerts for true consequences of the fault, which may fire as well. Any other alert fails the test. */
  readonly consequences: readonly string[];
  readonly inject: (deployment: Deployment, workload: Workload) => Promise<InjectedFault>;
}

/** Leases and the clients' timeouts are not sped up, so the rules see a short interruption as minutes. */
const DELAYED_CONSUMERS = ['MoldauConsumerGroupStuck', 'MoldauConsumerGroupLagging'];
/** When writes fail or wait, so do offset commits and transaction markers. */
const BLOCKED_WRITES = [
  'MoldauProduceErrors',
  'MoldauProduceLatencyHigh',
  ...DELAYED_CONSUMERS,
  'MoldauTransactionHanging',
  'MoldauDeadLettersFailing',
];
/** Far above the producer ids that the broker assigns in a run. */
const UNKNOWN_PRODUCER_ID = 1_000_000;

export const FAULTS: readonly Fault[] = [
  {
    name: 'broker-killed',
    on: ['cluster', 'local'],
    consequences: DELAYED_CONSUMERS,
    async inject({ brokers, services }) {
      const { process, instance } = brokers[0]!;
      await process.kill();
      const expected = [
        { alertname: 'MoldauProcessDown', instance },
        { alertname: services === undefined ? 'MoldauClusterDown' : 'MoldauUnderReplicatedPartitions' },
      ];
      return { expected, remove: () => process.start() };
    },
  },
  {
    name: 'object-store-down',
    on: ['cluster'],
    consequences: ['MoldauProduceErrors', 'MoldauProduceLatencyHigh', 'MoldauMaintenanceFailing'],
    async inject({ services }) {
      await services!.killStore();
      return {
        expected: [{ alertname: 'MoldauObjectStorageUnavailable' }],
        remove: () => services!.startStore(),
      };
    },
  },
  {
    name: 'postgres-down',
    on: ['cluster'],
    consequences: [...BLOCKED_WRITES, 'MoldauLeaseLost', 'MoldauMaintenanceFailing'],
    async inject({ services }) {
      await services!.postgres('kill-primary');
      return {
        expected: [{ alertname: 'MoldauPostgresUnavailable' }],
        remove: () => services!.postgres('start'),
      };
    },
  },
  {
    name: 'disk-full',
    on: ['small-disk'],
    consequences: [...BLOCKED_WRITES, 'MoldauMaintenanceFailing'],
    async inject({ brokers }, { kafka }) {
      const { process, data, instance } = brokers[0]!;
      // The file system is mounted only in the broker's namespace.
      const disk = join('/proc', String(process.pid), 'root', data);
      const filler = join(disk, 'filler');
      // The broker may allocate a file between the two steps.
      await eventually(
        () => {
          const { bavail, bsize } = statfsSync(disk);
          return runCommand('fallocate', ['--length', String(bavail * bsize - 4_000_000), filler]);
        },
        { timeoutMs: DEFAULT_TIMEOUT_MS },
      );
      // The write-ahead log is preallocated. These records use it up, and then wait for free space.
      const records = Array.from({ length: 100 }, () => ({ value: new Uint8Array(900_000) }));
      const written = kafka
        .producer({ deliveryTimeout: RETRY_MS, maxBlock: RETRY_MS })
        .sendMany('media', records);
      written.catch(() => {});
      return {
        expected: ['MoldauDiskFull', 'MoldauDiskSpaceLow'].map((alertname) => ({ alertname, instance })),
        async remove() {
          rmSync(filler);
          await written;
        },
      };
    },
  },
  {
    name: 'offline-partition',
    on: ['local'],
    consequences: ['MoldauProcessDown', 'MoldauClusterDown', ...DELAYED_CONSUMERS],
    async inject(deployment, { kafka }) {
      const { process, data } = deployment.brokers[0]!;
      await kafka.admin.topics.create({ topic: 'fragile', partitions: 1 });
      await kafka.producer().send('fragile', { value: 'soon lost' });
      await process.stop();
      rmSync(join(data, 'logs', 'fragile-0'), { recursive: true });
      await process.start();
      return {
        expected: [{ alertname: 'MoldauOfflinePartitions' }],
        async remove() {
          await process.stop();
          await deployment.cli('doctor', '--data', data, '--repair', 'fragile-0', '--accept-data-loss');
          await process.start();
        },
      };
    },
  },
  {
    name: 'unopened-partition',
    on: ['cluster'],
    fullFormOnly: true,
    consequences: [
      ...BLOCKED_WRITES,
      'MoldauProcessDown',
      'MoldauUnderReplicatedPartitions',
      'MoldauMaintenanceFailing',
      'MoldauFetchErrors',
    ],
    async inject({ brokers, services }) {
      // The new leader cannot open a partition whose newest records are in objects.
      await Promise.all([brokers[1]!.process.kill(), brokers[2]!.process.kill(), services!.killStore()]);
      return {
        expected: [{ alertname: 'MoldauOfflinePartitions' }, { alertname: 'MoldauObjectStorageUnavailable' }],
        async remove() {
          await services!.startStore();
          await Promise.all(brokers.slice(1).map(({ process }) => process.start()));
        },
      };
    },
  },
  {
    name: 'stuck-consumer',
    on: ['local', 'cluster'],
    consequences: [],
    async inject(_, workload) {
      workload.consumerIsStuck = true;
      const labels = { consumergroup: GROUP, topic: 'orders' };
      return {
        expected: ['MoldauConsumerGroupStuck', 'MoldauConsumerGroupLagging'].map((alertname) => ({
          alertname,
          ...labels,
        })),
        remove: async () => (workload.consumerIsStuck = false),
      };
    },
  },
  {
    name: 'hanging-transaction',
    on: ['small-disk', 'cluster'],
    consequences: [],
    async inject(deployment) {
      // A transactional batch that no coordinator knows about, so nothing ever ends its transaction.
      const batch = buildBatch({
        producerId: UNKNOWN_PRODUCER_ID,
        producerEpoch: 0,
        baseSequence: 0,
        transactional: true,
        records: [{ timestamp: Date.now() }],
      });
      const errors = await Promise.all(
        deployment.brokers.map(async ({ process }) => {
          const client = await WireClient.open(process.port);
          return await produceBatch(client, 'payments', 1, batch, 'lost').finally(() => client.close());
        }),
      );
      assert.ok(errors.includes(0), `no broker accepted the batch: errors ${errors.join(', ')}`);
      return {
        expected: [{ alertname: 'MoldauTransactionHanging', topic: 'payments', partition: '1' }],
        async remove() {
          assert.match(
            await deployment.cli('transactions', 'list', '--hanging', '--older-than', '10s'),
            /payments +1 /,
          );
          await deployment.cli(
            'transactions',
            'abort',
            'payments',
            '1',
            '--producer',
            `${UNKNOWN_PRODUCER_ID}`,
            '--yes',
          );
        },
      };
    },
  },
];
