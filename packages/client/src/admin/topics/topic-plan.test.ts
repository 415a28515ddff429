import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { topicPlan, type DeclaredTopic, type ExistingTopic, type TopicStep } from './topic-plan.ts';

const existing = (replicas: number[][], configs: Record<string, string> = {}): ExistingTopic => ({
  replicas,
  configs: new Map(Object.entries(configs)),
});

test('creates a missing topic and deletes a topic that is declared absent', () => {
  const declared = { topic: 't', partitions: 3, configs: { 'retention.ms': 5, other: null } };
  assert.deepEqual(topicPlan(declared, undefined, [1]), [
    {
      step: 'create',
      topic: 't',
      partitions: 3,
      replicationFactor: undefined,
      configs: { 'retention.ms': '5' },
    },
  ]);
  assert.deepEqual(topicPlan({ topic: 't', absent: true }, existing([[1]]), [1]), [
    { step: 'delete', topic: 't' },
  ]);
  assert.deepEqual(topicPlan({ topic: 't', absent: true }, undefined, [1]), []);
});

test('adds partitions and rejects a lower partition count', () => {
  assert.deepEqual(topicPlan({ topic: 't', partitions: 3 }, existing([[1]]), [1]), [
    { step: 'add-partitions', topic: 't', from: 1, to: 3 },
  ]);
  const [step] = topicPlan({ topic: 't', partitions: 1 }, existing([[1], [1]]), [1]);
  assert.equal(step?.step, 'refused');
});

test('keeps undeclared configs unless removeOtherConfigs is set', () => {
  const topic = existing([[1]], { a: '1', b: '2', c: '3' });
  const declared = { topic: 't', configs: { a: 1, b: 5, c: null, d: null } };
  const wanted = [
    { step: 'set-config', topic: 't', config: 'b', from: '2', to: '5' },
    { step: 'remove-config', topic: 't', config: 'c', from: '3' },
  ];
  assert.deepEqual(topicPlan(declared, topic, [1]), wanted);
  const strict: DeclaredTopic = { topic: 't', configs: { b: 2 }, removeOtherConfigs: true };
  assert.deepEqual(
    topicPlan(strict, topic, [1]).map((step) => step.step === 'remove-config' && step.config),
    ['a', 'c'],
  );
});

test('adds replicas on the least loaded brokers and keeps the preferred leader', () => {
  const steps = topicPlan({ topic: 't', replicationFactor: 2 }, existing([[1], [1], [2, 3]]), [1, 2, 3, 4]);
  assert.deepEqual(steps, [
    { step: 'reassign', topic: 't', partition: 0, from: [1], to: [1, 4] },
    { step: 'reassign', topic: 't', partition: 1, from: [1], to: [1, 2] },
  ]);
  assert.deepEqual(
    topicPlan({ topic: 't', replicationFactor: 1 }, existing([[3, 1]]), [1, 3]).map(
      (step) => 'to' in step && step.to,
    ),
    [[3]],
  );
  assert.equal(topicPlan({ topic: 't', replicationFactor: 3 }, existing([[1]]), [1])[0]?.step, 'refused');
});

test('the plan is empty after it has been applied', () => {
  const config = fc.option(fc.nat(3), { nil: null });
  const declared = fc.record({
    topic: fc.constant('t'),
    partitions: fc.integer({ min: 1, max: 5 }),
    replicationFactor: fc.integer({ min: 1, max: 3 }),
    configs: fc.dictionary(fc.constantFrom('a', 'b', 'c'), config),
    removeOtherConfigs: fc.boolean(),
  });
  const replicas = fc.array(fc.uniqueArray(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 3 }), {
    minLength: 1,
    maxLength: 5,
  });
  const configs = fc.dictionary(fc.constantFrom('a', 'b', 'd'), fc.nat(3).map(String));
  fc.assert(
    fc.property(declared, replicas, configs, (wanted, own, settings) => {
      const steps = topicPlan(wanted, existing(own, settings), [1, 2, 3, 4]);
      if (steps.some(({ step }) => step === 'refused')) return wanted.partitions < own.length;
      const after = done(steps, own, settings, wanted.replicationFactor);
      assert.deepEqual(topicPlan(wanted, after, [1, 2, 3, 4]), []);
      return true;
    }),
  );
});

/** Returns the topic after applying the steps. */
function done(
  steps: readonly TopicStep[],
  own: readonly number[][],
  settings: Record<string, string>,
  replicationFactor: number,
): ExistingTopic {
  const replicas = own.map((of) => [...of]);
  const configs = new Map(Object.entries(settings));
  for (const step of steps) {
    if (step.step === 'add-partitions') {
      while (replicas.length < step.to) replicas.push([1, 2, 3].slice(0, replicationFactor));
    } else if (step.step === 'reassign') replicas[step.partition] = [...step.to];
    else if (step.step === 'set-config') configs.set(step.config, step.to);
    else if (step.step === 'remove-config') configs.delete(step.config);
  }
  return { replicas, configs };
}
