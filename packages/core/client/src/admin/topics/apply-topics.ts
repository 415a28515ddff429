// Reconciles topics with their declarations. It reads the current state, computes a plan and executes it.

import { ErrorCode } from '@moldau/protocol';
import { clientError } from '../../errors/kafka-error.ts';
import { alterConfigs, type ConfigChange } from '../configs/alter-configs.ts';
import { describeConfigs } from '../configs/describe-configs.ts';
import type { AdminContext } from '../core/admin-context.ts';
import { groupBy, requireInteger, topicName } from '../core/arguments.ts';
import { type CallOptions, withSharedDeadline } from '../core/call-options.ts';
import { fetchBrokerIds } from '../core/executor.ts';
import { alterReassignments } from '../reassignments.ts';
import { addPartitions, deleteTopics } from './alter-topics.ts';
import { createTopics } from './create-topics.ts';
import { describeTopics } from './describe-topics.ts';
import { type DeclaredTopic, type ExistingTopic, planTopic, type TopicStep } from './topic-plan.ts';

export interface ApplyOptions extends CallOptions {
  /** Returns the plan without executing it. Defaults to false. */
  readonly dryRun?: boolean;
}

/**
 * Computes the plan, executes it and returns its steps. If the plan has a `rejected` step, throws
 * INVALID_ARGUMENT without changing anything. A dry run only returns the plan, including any `rejected`
 * steps.
 *
 * @throws KafkaError if a step fails. Earlier steps stay applied, and repeating the call executes the
 *   remaining ones.
 */
export async function applyTopics(
  context: AdminContext,
  declared: readonly DeclaredTopic[],
  options: ApplyOptions = {},
): Promise<readonly TopicStep[]> {
  const call = withSharedDeadline(context.cluster.clock, options);
  checkDeclared(declared);
  const existing = await existingTopics(context, declared, call);
  const brokers = await fetchBrokerIds(context, 'planning topics', call);
  const steps = declared.flatMap((topic) => planTopic(topic, existing.get(topic.topic), brokers));
  if (options.dryRun === true) return steps;
  const rejected = steps.find((step) => step.step === 'rejected');
  if (rejected !== undefined)
    throw clientError('INVALID_ARGUMENT', rejected.reason, { topic: rejected.topic });
  await executeSteps(context, steps, call);
  return steps;
}

function checkDeclared(declared: readonly DeclaredTopic[]): void {
  if (!Array.isArray(declared)) throw clientError('INVALID_ARGUMENT', 'the declared topics must be an array');
  const names = new Set<string>();
  for (const { topic, partitions, replicationFactor } of declared) {
    if (names.has(topicName(topic)))
      throw clientError('INVALID_ARGUMENT', 'the topic is declared twice', { topic });
    names.add(topic);
    if (partitions !== undefined) requireInteger(partitions, 1, '`partitions`');
    if (replicationFactor !== undefined) requireInteger(replicationFactor, 1, '`replicationFactor`');
  }
}

async function existingTopics(
  context: AdminContext,
  declared: readonly DeclaredTopic[],
  call: CallOptions,
): Promise<ReadonlyMap<string, ExistingTopic>> {
  const descriptions = await describeTopics(context)(
    declared.map(({ topic }) => topic),
    call,
  );
  const unreadable = descriptions.errors.find(
    ({ errorCode }) => errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  );
  if (unreadable !== undefined) throw unreadable;
  const found = descriptions.values;
  const configs = await describeConfigs(context)(
    found.map(({ name }) => ({ type: 'topic' as const, name })),
    call,
  );
  const topicConfigs = configs.orThrow();
  return new Map(
    found.map(({ name, partitions }, index) => {
      const overrides = [...topicConfigs[index]!.values()].filter(({ source }) => source === 'topic');
      return [
        name,
        {
          replicas: partitions.map(({ replicas }) => replicas),
          configs: new Map(overrides.map((entry) => [entry.name, entry.value])),
        },
      ];
    }),
  );
}

async function executeSteps(
  context: AdminContext,
  steps: readonly TopicStep[],
  call: CallOptions,
): Promise<void> {
  const stepsOfKind = <S extends TopicStep['step']>(step: S): Extract<TopicStep, { step: S }>[] =>
    steps.filter((candidate): candidate is Extract<TopicStep, { step: S }> => candidate.step === step);
  const created = stepsOfKind('create').map(({ topic, partitions, replicationFactor, configs }) => ({
    topic,
    configs,
    ...(partitions === undefined ? {} : { partitions }),
    ...(replicationFactor === undefined ? {} : { replicationFactor }),
  }));
  if (created.length > 0) (await createTopics(context)(created, call)).orThrow();
  const grown = stepsOfKind('add-partitions').map(({ topic, to }) => ({ topic, total: to }));
  if (grown.length > 0) (await addPartitions(context)(grown, call)).orThrow();
  const changes = configChanges(stepsOfKind('set-config'), stepsOfKind('remove-config'));
  if (changes.length > 0) (await alterConfigs(context)(changes, call)).orThrow();
  const moved = stepsOfKind('reassign').map(({ topic, partition, to }) => ({
    topic,
    partition,
    replicas: to,
  }));
  if (moved.length > 0) {
    (await alterReassignments(context)(moved, { ...call, allowReplicationFactorChange: true })).orThrow();
  }
  const deleted = stepsOfKind('delete').map(({ topic }) => topic);
  if (deleted.length > 0) (await deleteTopics(context)(deleted, call)).orThrow();
}

function configChanges(
  set: readonly Extract<TopicStep, { step: 'set-config' }>[],
  removed: readonly Extract<TopicStep, { step: 'remove-config' }>[],
): ConfigChange[] {
  return Array.from(
    groupBy([...set, ...removed], ({ topic }) => topic),
    ([name, entries]) => ({
      type: 'topic',
      name,
      set: Object.fromEntries(
        entries.flatMap((step) => (step.step === 'set-config' ? [[step.config, step.to]] : [])),
      ),
      remove: entries.flatMap((step) => (step.step === 'remove-config' ? [step.config] : [])),
    }),
  );
}
