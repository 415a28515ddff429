// Faults of brokers, storage, consumers and transactions, and the list of all faults.
import assert from 'node:assert/strict';
import { renameSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { PermanentError, queue } from '@moldau/client';
import { buildBatch } from '@moldau/protocol/records';
import { eventually } from '@moldau/runtime/test-support';
import { debianCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { WireClient } from '../../harness/wire-client.ts';
import { produceBatch } from '../../harness/requests.ts';
import { CONNECT_FAULTS } from './connect-faults.ts';
import type { Deployment } from './deployment.ts';
import { BLOCKED_WRITES, DELAYED_CONSUMERS, type Fault, type InjectedFault, RESTART } from './fault.ts';
import { MIRROR_FAULTS } from './mirror-faults.ts';
import { RESOURCE_FAULTS } from './resource-faults.ts';
import { STREAMS_FAULTS } from './streams-faults.ts';
import { GROUP, LARGE, PARTITIONS, RETRY_MS, SHARE_GROUP, type Workload } from './workload.ts';

/** Far above the producer ids that the broker assigns in a run. */
const UNKNOWN_PRODUCER_ID = 1_000_000;
const POLLING = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 500 };

export const FAULTS: readonly Fault[] = [
  {
    name: 'broker-killed',
    on: ['cluster'],
    fires: ['MoldauProcessDown', 'MoldauUnderReplicatedPartitions'],
    consequences: DELAYED_CONSUMERS,
    inject: killBroker,
  },
  {
    name: 'only-broker-killed',
    on: ['local'],
    fires: ['MoldauProcessDown', 'MoldauClusterDown'],
    consequences: DELAYED_CONSUMERS,
    inject: killBroker,
  },
  {
    name: 'object-store-down',
    on: ['cluster'],
    fires: ['MoldauObjectStorageUnavailable'],
    consequences: ['MoldauProduceErrors', 'MoldauProduceLatencyHigh', 'MoldauMaintenanceFailing'],
    async inject({ services }) {
      await services!.killStore();
      return { remove: () => services!.startStore() };
    },
  },
  {
    name: 'postgres-down',
    on: ['cluster'],
    fires: ['MoldauPostgresUnavailable'],
    consequences: [
      ...BLOCKED_WRITES,
      'MoldauLeaseLost',
      'MoldauMaintenanceFailing',
      'MoldauBrokerUnreachable',
      'MoldauPostgresNoSynchronousStandby',
    ],
    async inject({ services }) {
      await services!.postgres('kill-primary');
      return { remove: () => services!.postgres('start') };
    },
  },
  {
    name: 'standby-stopped',
    on: ['cluster'],
    fires: ['MoldauPostgresNoSynchronousStandby'],
    consequences: [],
    async inject({ services }) {
      await services!.postgres('stop-replica');
      return { remove: () => services!.postgres('start-replica') };
    },
  },
  {
    name: 'unreachable-broker',
    on: ['cluster'],
    fires: ['MoldauBrokerUnreachable'],
    consequences: [],
    async inject(deployment) {
      const broker = await deployment.startUnreachableBroker();
      return { remove: () => broker.stop() };
    },
  },
  {
    name: 'disk-full',
    on: ['small-disk'],
    fires: ['MoldauDiskFull', 'MoldauDiskSpaceLow'],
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
        labels: { MoldauDiskFull: { instance }, MoldauDiskSpaceLow: { instance } },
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
    fires: ['MoldauOfflinePartitions'],
    consequences: RESTART,
    inject: (deployment, workload) => losePartition(deployment, workload, 'fragile'),
  },
  {
    name: 'clients-of-offline-partition',
    on: ['local'],
    fires: ['MoldauProduceErrors', 'MoldauFetchErrors'],
    consequences: [...RESTART, 'MoldauOfflinePartitions'],
    async inject(deployment, workload) {
      const { remove } = await losePartition(deployment, workload, 'needed');
      const kcat = `${await debianCommand('kcat')} -b ${deployment.bootstrap} -t needed -p 0`;
      const stop = workload.repeat(200, () =>
        runCommand('sh', ['-c', `timeout 2 ${kcat} -C -o 0 & echo record | timeout 2 ${kcat} -P; wait`]),
      );
      return {
        async remove() {
          try {
            await remove();
          } finally {
            await stop();
          }
        },
      };
    },
  },
  {
    name: 'schemas-offline',
    on: ['local'],
    fires: ['MoldauSchemaRegistryDown', 'MoldauSchemaValidationUnavailable'],
    consequences: [
      ...RESTART,
      'MoldauOfflinePartitions',
      'MoldauFetchErrors',
      'MoldauProduceErrors',
      'MoldauProduceLatencyHigh',
    ],
    async inject(deployment, workload) {
      const { process, data, instance } = deployment.brokers[0]!;
      const versions = `http://${instance}/schema-registry/subjects/typed-value/versions`;
      const headers = { 'content-type': 'application/json' };
      assert.ok((await fetch(versions, { method: 'POST', headers, body: '{"schema":"\\"null\\""}' })).ok);
      const configs = { 'confluent.value.schema.validation': 'true' };
      await workload.kafka.admin.topics.create({ topic: 'typed', partitions: 1, configs });
      const [partition, backup] = [join(data, 'logs', '_schemas-0'), `${data}.schemas`];
      await process.stop();
      renameSync(partition, backup);
      await process.start();
      const producer = workload.kafka.producer({ deliveryTimeout: RETRY_MS });
      const written = producer.send('typed', { value: Uint8Array.of(0, 0, 0, 0, 1) });
      written.catch(() => {});
      const stop = workload.repeat(1000, () => fetch(versions));
      return {
        labels: { MoldauSchemaValidationUnavailable: { topic: 'typed', action: 'retry' } },
        async remove() {
          await process.stop();
          rmSync(partition, { recursive: true, force: true });
          renameSync(backup, partition);
          await deployment.cli('doctor', '--data', data, '--repair', 'all', '--accept-data-loss');
          await process.start();
          await Promise.all([stop(), written]);
          assert.deepEqual(await (await fetch(versions)).json(), [1]);
        },
      };
    },
  },
  {
    name: 'unopened-partition',
    on: ['cluster'],
    fires: ['MoldauOfflinePartitions', 'MoldauObjectStorageUnavailable'],
    consequences: [
      ...BLOCKED_WRITES,
      'MoldauProcessDown',
      'MoldauUnderReplicatedPartitions',
      'MoldauMaintenanceFailing',
      'MoldauFetchErrors',
    ],
    async inject({ brokers, services }, { kafka }) {
      const replicationFactor = brokers.length;
      // A new leader needs the objects after the partition's snapshot. A new topic has no snapshot for 10 s.
      await kafka.admin.topics.create({ topic: 'videos', partitions: PARTITIONS, replicationFactor });
      const records = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value: LARGE }));
      await kafka.producer().sendMany('videos', records);
      await Promise.all([brokers[1]!.process.kill(), brokers[2]!.process.kill(), services!.killStore()]);
      return {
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
    fires: ['MoldauConsumerGroupStuck', 'MoldauConsumerGroupLagging'],
    consequences: [],
    async inject(_, workload) {
      workload.consumerIsStuck = true;
      const labels = { consumergroup: GROUP, topic: 'orders' };
      return {
        labels: { MoldauConsumerGroupStuck: labels, MoldauConsumerGroupLagging: labels },
        remove: async () => (workload.consumerIsStuck = false),
      };
    },
  },
  {
    name: 'hanging-transaction',
    on: ['small-disk', 'cluster'],
    fires: ['MoldauTransactionHanging'],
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
      // From version 12, the broker would add the partition to the transaction, and reject the batch.
      const options = { transactionalId: 'lost', version: 11 };
      const errors = await Promise.all(
        deployment.brokers.map(async ({ process }) => {
          using client = await WireClient.open(process.port);
          return (await produceBatch(client, 'payments', [1], batch, options))[0]!.errorCode;
        }),
      );
      assert.ok(errors.includes(0), `no broker accepted the batch: errors ${errors.join(', ')}`);
      return {
        labels: { MoldauTransactionHanging: { topic: 'payments', partition: '1' } },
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
  {
    name: 'stopped-consumer',
    on: ['small-disk'],
    fires: ['MoldauConsumerGroupStopped'],
    consequences: [],
    async inject(deployment, { kafka }, { prometheus }) {
      const options = { group: 'reports', topics: ['orders'], from: 'earliest' } as const;
      const consumer = kafka.consumer(options);
      for await (const _ of consumer) {
        const members = () => prometheus.query('kafka_consumergroup_members{consumergroup="reports"} > 0');
        await eventually(async () => assert.equal((await members()).length, 1), POLLING);
        break;
      }
      await consumer.close();
      await deployment.cli('groups', 'seek', 'reports', '--topic', 'orders', '--to', 'earliest', '--yes');
      return {
        labels: { MoldauConsumerGroupStopped: { consumergroup: 'reports' } },
        remove: () => deployment.cli('groups', 'delete', 'reports', '--yes'),
      };
    },
  },
  {
    name: 'stuck-share-consumer',
    on: ['low-limits'],
    fires: ['MoldauShareGroupStuck', 'MoldauShareGroupLagging'],
    consequences: [],
    async inject(_, workload) {
      workload.shareConsumerIsStuck = true;
      const labels = { group: SHARE_GROUP, topic: 'mails' };
      return {
        labels: { MoldauShareGroupStuck: labels, MoldauShareGroupLagging: labels },
        remove: async () => (workload.shareConsumerIsStuck = false),
      };
    },
  },
  {
    name: 'dead-and-deleted-jobs',
    on: ['low-limits'],
    fires: ['MoldauJobsDead', 'MoldauJobsLost'],
    consequences: [],
    async inject(deployment, { kafka }) {
      const invoices = queue(kafka, 'invoices');
      const worker = invoices.work(() => Promise.reject(new PermanentError('no such customer')));
      await invoices.add('dies', { id: 'a' });
      await assert.rejects(invoices.wait('a'), { code: 'JOB_DEAD' });
      await invoices.pause();
      await invoices.add('is deleted');
      await kafka.admin.topics.deleteRecords({ topic: 'invoices', partition: 0, before: 2 });
      await invoices.resume();
      return {
        labels: { MoldauJobsDead: { group: 'invoices' } },
        remove: () =>
          Promise.all([worker.close(), deployment.cli('queues', 'purge', 'invoices', '--dead', '--yes')]),
      };
    },
  },
  {
    name: 'consumer-never-commits',
    on: ['low-limits'],
    fires: ['MoldauConsumerGroupNeverCommitted'],
    consequences: [],
    async inject(_, workload) {
      // With `latest`, the group would commit its start, and then count as lagging.
      const consumer = workload.kafka.consumer({
        group: 'forgetful',
        topics: ['orders'],
        from: 'earliest',
        autoCommit: false,
      });
      const reading = (async () => {
        for await (const _record of consumer);
      })();
      return {
        labels: { MoldauConsumerGroupNeverCommitted: { consumergroup: 'forgetful', topic: 'orders' } },
        remove: () => Promise.all([consumer.close(), reading]),
      };
    },
  },
  {
    name: 'dead-letters-disabled',
    on: ['small-disk'],
    fires: ['MoldauDeadLettersFailing'],
    consequences: ['MoldauShareGroupStuck', 'MoldauShareGroupLagging'],
    async inject(deployment) {
      const enable = (value: boolean): Promise<string> => {
        const config = `errors.deadletterqueue.group.enable=${value}`;
        return deployment.cli('configs', 'set', 'topic', 'dlq.mails', config);
      };
      await enable(false);
      return { remove: () => enable(true) };
    },
  },
  {
    name: 'schedule-in-open-transaction',
    on: ['small-disk'],
    fires: ['MoldauScheduledDeliveryLate'],
    consequences: ['MoldauTransactionHanging'],
    async inject(_, { kafka }) {
      await kafka.admin.topics.create({ topic: 'reminders', partitions: 1 });
      await kafka.producer().send('reminders', { value: 'a', delay: 1000 });
      const producer = kafka.producer({ transactionalId: 'reminding', transactionTimeout: 900_000 });
      const ended = Promise.withResolvers<void>();
      const committed = producer.transaction(async (tx) => {
        await tx.cancelSchedule('reminders', 'another');
        await kafka.producer().send('reminders', { value: 'b', delay: 0 });
        await ended.promise;
      });
      return {
        labels: { MoldauScheduledDeliveryLate: { topic: 'reminders' } },
        remove() {
          ended.resolve();
          return committed;
        },
      };
    },
  },
  {
    name: 'schedule-too-large',
    on: ['small-disk'],
    fires: ['MoldauSchedulesFailed'],
    consequences: ['MoldauProduceErrors'],
    async inject(deployment, { kafka }) {
      await kafka.admin.topics.create({ topic: 'letters', partitions: 1 });
      await kafka.producer().send('letters', { value: 'a'.repeat(2000), delay: 10_000, scheduleId: 'a' });
      await kafka.admin.configs.alter({ type: 'topic', name: 'letters', set: { 'max.message.bytes': 1000 } });
      return {
        labels: { MoldauSchedulesFailed: { topic: 'letters' } },
        remove: () => deployment.cli('schedules', 'cancel', 'letters', 'a'),
      };
    },
  },
  {
    name: 'slow-postgres',
    on: ['cluster'],
    fires: ['MoldauProduceLatencyHigh'],
    consequences: DELAYED_CONSUMERS,
    async inject({ services }, workload) {
      // Every commit writes to this table.
      const stall = 'begin; lock table journal in exclusive mode; select pg_sleep(3); commit';
      return { remove: workload.repeat(1000, () => services!.query(stall)) };
    },
  },
  {
    name: 'blocked-lease-renewal',
    on: ['cluster'],
    fires: ['MoldauLeaseLost'],
    consequences: [
      ...BLOCKED_WRITES,
      'MoldauOfflinePartitions',
      'MoldauUnderReplicatedPartitions',
      'MoldauMaintenanceFailing',
    ],
    async inject({ services }) {
      // An operator's forgotten transaction has locked the rows that hold the leases.
      const forgotten = services!.query('begin; select from sessions for update; select pg_sleep(3600)');
      const ended = forgotten.catch(() => {});
      const terminate = `select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'PgSleep'`;
      return { remove: () => Promise.all([services!.query(terminate), ended]) };
    },
  },
  {
    name: 'long-object-store-outage',
    on: ['cluster'],
    fires: ['MoldauMaintenanceFailing'],
    consequences: ['MoldauObjectStorageUnavailable', 'MoldauProduceErrors', 'MoldauProduceLatencyHigh'],
    async inject({ services }) {
      await services!.killStore();
      return { remove: () => services!.startStore() };
    },
  },
  {
    name: 'crash-loop',
    on: ['cluster'],
    fires: ['MoldauRepeatedFailovers'],
    consequences: [...BLOCKED_WRITES, 'MoldauProcessDown', 'MoldauUnderReplicatedPartitions'],
    async inject({ brokers, services }, workload) {
      const { process } = brokers[2]!;
      const isEvicted = async (): Promise<void> =>
        assert.deepEqual(await services!.query('select count(*) from sessions'), [['2']]);
      return {
        remove: workload.repeat(10_000, async () => {
          await process.kill();
          try {
            await eventually(isEvicted, POLLING);
          } finally {
            await process.start();
          }
        }),
      };
    },
  },
  ...RESOURCE_FAULTS,
  ...CONNECT_FAULTS,
  ...MIRROR_FAULTS,
  ...STREAMS_FAULTS,
];

async function killBroker({ brokers }: Deployment): Promise<InjectedFault> {
  const { process, instance } = brokers[0]!;
  await process.kill();
  return { labels: { MoldauProcessDown: { instance } }, remove: () => process.start() };
}

/** Creates a topic with one partition, and deletes that partition's directory. */
async function losePartition(
  deployment: Deployment,
  { kafka }: Workload,
  topic: string,
): Promise<InjectedFault> {
  const { process, data } = deployment.brokers[0]!;
  await kafka.admin.topics.create({ topic, partitions: 1 });
  await kafka.producer().send(topic, { value: 'soon lost' });
  await process.stop();
  rmSync(join(data, 'logs', `${topic}-0`), { recursive: true });
  await process.start();
  return {
    async remove() {
      await process.stop();
      await deployment.cli('doctor', '--data', data, '--repair', `${topic}-0`, '--accept-data-loss');
      await process.start();
    },
  };
}
