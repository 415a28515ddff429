import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { planTopic, type DeclaredTopic, type ExistingTopic, type TopicStep } from './topic-plan.ts';

const existing = (replicas: number[][], configs: Record<string, string> = {}): ExistingTopic => ({
  replicas,
  configs: new Map(Object.entries(configs)),
});

test('creates a missing topic and deletes a topic that is declared absent', () => {
  const declared = { topic: 't', partitions: 3, configs: { 'retention.ms': 5, other: null } };
  assert.deepEqual(planTopic(declared, undefined, [1]), [
    {
      step: 'create',
      topic: 't',
      partitions: 3,
      replicationFactor: undefined,
      configs: { 'retention.ms': '5' },
    },
  ]);
  assert.deepEqual(planTopic({ topic: 't', absent: true }, existing([[1]]), [1]), [
    { step: 'delete', topic: 't' },
  ]);
  assert.deepEqual(planTopic({ topic: 't', absent: true }, undefined, [1]), []);
});

test('adds partitions and rejects a lower partition count', () => {
  assert.deepEqual(planTopic({ topic: 't', partitions: 3 }, existing([[1]]), [1]), [
    { step: 'add-partitions', topic: 't', from: 1, to: 3 },
  ]);
  const [step] = planTopic({ topic: 't', partitions: 1 }, existing([[1], [1]]), [1]);
  assert.equal(step?.step, 'rejected');
});

test('keeps undeclared configs unless removeOtherConfigs is set', () => {
  const topic = existing([[1]], { a: '1', b: '2', c: '3' });
  const declared = { topic: 't', configs: { a: 1, b: 5, c: null, d: null } };
  const wanted = [
    { step: 'set-config', topic: 't', config: 'b', from: '2', to: '5' },
    { step: 'remove-config', topic: 't', config: 'c', from: '3' },
  ];
  assert.deepEqual(planTopic(declared, topic, [1]), wanted);
  const strict: DeclaredTopic = { topic: 't', configs: { b: 2 }, removeOtherConfigs: true };
  assert.deepEqual(
    planTopic(strict, topic, [1]).map((step) => step.step === 'remove-config' && step.config),
    ['a', 'c'],
  );
});

test('adds replicas on the least loaded brokers and keeps the preferred leader', () => {
  const steps = planTopic({ topic: 't', replicationFactor: 2 }, existing([[1], [1], [2, 3]]), [1, 2, 3, 4]);
  assert.deepEqual(steps, [
    { step: 'reassign', topic: 't', partition: 0, from: [1], to: [1, 4] },
    { step: 'reassign', topic: 't', partition: 1, from: [1], to: [1, 2] },
  ]);
  assert.deepEqual(
    planTopic({ topic: 't', replicationFactor: 1 }, existing([[3, 1]]), [1, 3]).map(
      (step) => 'to' in step && step.to,
    ),
    [[3]],
  );
  assert.equal(planTopic({ topic: 't', replicationFactor: 3 }, existing([[1]]), [1])[0]?.step, 'rejected');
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
    fc.property(declared, replicas, configs, (wanted, currentReplicas, currentConfigs) => {
      const steps = planTopic(wanted, existing(currentReplicas, currentConfigs), [1, 2, 3, 4]);
      if (steps.some(({ step }) => step === 'rejected')) return wanted.partitions < currentReplicas.length;
      const after = applySteps(steps, currentReplicas, currentConfigs, wanted.replicationFactor);
      assert.deepEqual(planTopic(wanted, after, [1, 2, 3, 4]), []);
      return true;
    }),
  );
});

/** Returns the topic after applying the steps. */
function applySteps(
  steps: readonly TopicStep[],
  currentReplicas: readonly number[][],
  currentConfigs: Record<string, string>,
  replicationFactor: number,
): ExistingTopic {
  const replicas = currentReplicas.map((assignment) => [...assignment]);
  const configs = new Map(Object.entries(currentConfigs));
  for (const step of steps) {
    if (step.step === 'add-partitions') {
      while (replicas.length < step.to) replicas.push([1, 2, 3].slice(0, replicationFactor));
    } else if (step.step === 'reassign') replicas[step.partition] = [...step.to];
    else if (step.step === 'set-config') configs.set(step.config, step.to);
    else if (step.step === 'remove-config') configs.delete(step.config);
  }
  return { replicas, configs };
}
