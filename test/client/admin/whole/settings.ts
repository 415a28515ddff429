// Tests configs for every resource type.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '../eventually.ts';
import type { Scene } from './scene.ts';

export function settingsTests(scene: Scene): void {
  void describe('settings', () => {
    scene.test('creates, describes and deletes a client metrics subscription', async ({ admin }) => {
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

    scene.test('alters group, per-broker and cluster-wide configs', async ({ admin }) => {
      const group = { type: 'group' as const, name: 'patient' };
      const one = { type: 'broker' as const, name: '1' };
      const all = { type: 'broker' as const, name: '' };
      const changes = [
        { ...group, set: { 'consumer.session.timeout.ms': 50_000 } },
        { ...one, set: { 'num.io.threads': 6 }, append: { 'log.cleanup.policy': 'compact' } },
        { ...all, set: { 'log.retention.ms': 90_000_000 } },
        { ...one, name: '2', set: { 'process.roles': 'broker' } },
      ];
      const results = await admin.configs.alter(changes);
      assert.deepEqual(
        [...results].map(({ error }) => error?.code),
        [undefined, undefined, undefined, 'INVALID_REQUEST'],
      );
      await eventually(async () => {
        const described = await admin.configs.describe([group, one, all], { synonyms: true });
        const [ofGroup, ofOne, ofAll] = described.orThrow();
        const ofTimeout = ofGroup?.get('consumer.session.timeout.ms');
        assert.deepEqual([ofTimeout?.value, ofTimeout?.source], ['50000', 'group']);
        assert.equal(ofOne?.get('num.io.threads')?.value, '6');
        assert.equal(ofOne?.get('num.io.threads')?.source, 'broker');
        assert.equal(ofOne?.get('log.cleanup.policy')?.value, 'delete,compact');
        assert.equal(ofOne?.get('log.retention.ms')?.source, 'default-broker');
        assert.deepEqual(
          ofOne?.get('num.io.threads')?.synonyms.map(({ value, source }) => [value, source]),
          [
            ['6', 'broker'],
            ['8', 'default'],
          ],
        );
        assert.equal(ofAll?.get('log.retention.ms')?.value, '90000000');
        const secret = ofOne?.get('delegation.token.secret.key');
        assert.deepEqual([secret?.sensitive, secret?.value], [true, null]);
        const resources = await admin.configs.listResources();
        for (const wanted of [group, one, { type: 'broker-logger', name: '1' }])
          assert.ok(resources.some(({ type, name }) => type === wanted.type && name === wanted.name));
      });
      await admin.configs.alter([
        { ...one, remove: ['num.io.threads', 'log.cleanup.policy'] },
        { ...all, remove: ['log.retention.ms'] },
      ]);
    });

    scene.test('alters the log level of a broker', async ({ admin }) => {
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
