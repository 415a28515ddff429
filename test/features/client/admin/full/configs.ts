// Tests configs for every resource type.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import type { AdminSuite } from './admin-suite.ts';

export function configTests(suite: AdminSuite): void {
  void describe('configs', () => {
    suite.test('creates, describes and deletes a client metrics subscription', async ({ admin }) => {
      const resource = { type: 'client-metrics' as const, name: 'slow-producers' };
      const set = { 'interval.ms': 10_000, metrics: 'org.apache.kafka.producer.', match: 'client_id=a.*' };
      await admin.configs.alter({ ...resource, set });
      await eventually(async () => {
        const found = await admin.configs.describe(resource);
        assert.deepEqual(
          Array.from(found.values(), ({ name, value, source }) => `${source} ${name} = ${value}`).sort(),
          [
            'client-metrics interval.ms = 10000',
            'client-metrics match = client_id=a.*',
            'client-metrics metrics = org.apache.kafka.producer.',
          ],
        );
        assert.deepEqual(await admin.configs.listResources({ types: ['client-metrics'] }), [resource]);
      });
      await assert.rejects(admin.configs.alter({ ...resource, set: { 'interval.ms': 'often' } }), {
        code: 'INVALID_CONFIG',
        message: /client-metrics slow-producers/,
      });
      await admin.configs.alter({ ...resource, remove: Object.keys(set) });
      await eventually(async () =>
        assert.deepEqual(await admin.configs.listResources({ types: ['client-metrics'] }), []),
      );
    });

    suite.test('alters group, per-broker and cluster-wide configs', async ({ admin }) => {
      const group = { type: 'group' as const, name: 'patient' };
      const broker = { type: 'broker' as const, name: '1' };
      const clusterDefault = { type: 'broker' as const, name: '' };
      const changes = [
        { ...group, set: { 'consumer.session.timeout.ms': 50_000 } },
        { ...broker, set: { 'num.io.threads': 6 }, append: { 'log.cleanup.policy': 'compact' } },
        { ...clusterDefault, set: { 'log.retention.ms': 90_000_000 } },
        { ...broker, name: '2', set: { 'process.roles': 'broker' } },
      ];
      const results = await admin.configs.alter(changes);
      assert.deepEqual(
        [...results].map(({ error }) => error?.code),
        [undefined, undefined, undefined, 'INVALID_REQUEST'],
      );
      await eventually(async () => {
        const described = await admin.configs.describe([group, broker, clusterDefault], { synonyms: true });
        const [groupConfigs, brokerConfigs, defaultConfigs] = described.orThrow();
        const sessionTimeout = groupConfigs?.get('consumer.session.timeout.ms');
        assert.deepEqual([sessionTimeout?.value, sessionTimeout?.source], ['50000', 'group']);
        assert.equal(brokerConfigs?.get('num.io.threads')?.value, '6');
        assert.equal(brokerConfigs?.get('num.io.threads')?.source, 'broker');
        assert.equal(brokerConfigs?.get('log.cleanup.policy')?.value, 'delete,compact');
        assert.equal(brokerConfigs?.get('log.retention.ms')?.source, 'default-broker');
        assert.deepEqual(
          brokerConfigs?.get('num.io.threads')?.synonyms.map(({ value, source }) => [value, source]),
          [
            ['6', 'broker'],
            ['8', 'default'],
          ],
        );
        assert.equal(defaultConfigs?.get('log.retention.ms')?.value, '90000000');
        const secret = brokerConfigs?.get('delegation.token.secret.key');
        assert.deepEqual([secret?.sensitive, secret?.value], [true, null]);
        const resources = await admin.configs.listResources();
        for (const wanted of [group, broker, { type: 'broker-logger', name: '1' }])
          assert.ok(resources.some(({ type, name }) => type === wanted.type && name === wanted.name));
      });
      await admin.configs.alter([
        { ...broker, remove: ['num.io.threads', 'log.cleanup.policy'] },
        { ...clusterDefault, remove: ['log.retention.ms'] },
      ]);
    });

    suite.test('alters the log level of a broker', async ({ admin }) => {
      const logger = { type: 'broker-logger' as const, name: '0' };
      await admin.configs.alter({ ...logger, set: { root: 'WARN' } });
      const found = await admin.configs.describe(logger);
      assert.deepEqual([found.get('root')?.value, found.get('root')?.source], ['WARN', 'broker-logger']);
      await admin.configs.alter({ ...logger, set: { root: 'ERROR' } });
      await assert.rejects(admin.configs.describe({ type: 'broker-logger', name: 'kafka.server' }), {
        code: 'INVALID_ARGUMENT',
        message: /must be a broker ID/,
      });
    });
  });
}
