// Compares declared topics with the cluster, and lets the brokers validate each difference. The planners of
// topics and of queues use it.

import { KafkaError } from '@moldau/client';
import type { DeclaredTopic, TopicStep } from '@moldau/client/admin';
import { forEachConcurrent } from '@moldau/primitives';
import type { Path, Problem } from '../file/project.ts';
import type { Change, Target } from './change.ts';
import { RunningApplications } from './running-applications.ts';
import { findEffect } from './topic-effects.ts';

type TopicChange = Required<Omit<Change, 'publishes'>>;

const CONCURRENT_TOPICS = 8;

export interface TopicDeclaration {
  readonly declared: DeclaredTopic;
  /** The entry of the file that declares the topic. */
  readonly path: Path;
}

/** Returns the changes by topic name. */
export async function compareTopics(
  declarations: readonly TopicDeclaration[],
  target: Target,
): Promise<{ changes: Map<string, TopicChange>; problems: Problem[] }> {
  const changes = new Map<string, TopicChange>();
  const problems: Problem[] = [];
  if (declarations.length === 0) return { changes, problems };
  const all = declarations.map(({ declared }) => declared);
  const plan = await target.kafka.admin.topics.apply(all, { ...target.call, dryRun: true });
  const stepsByTopic = Map.groupBy(plan, ({ topic }) => topic);
  const applications = new RunningApplications(target);
  await forEachConcurrent(declarations, CONCURRENT_TOPICS, async ({ declared, path }) => {
    const steps = stepsByTopic.get(declared.topic);
    if (steps === undefined) return;
    const message = await findRejection(declared.topic, steps, target);
    if (message === undefined)
      changes.set(declared.topic, await toChange(declared, steps, target, applications));
    else problems.push({ path, message });
  });
  return { changes, problems };
}

async function findRejection(
  topic: string,
  steps: readonly TopicStep[],
  { kafka, call }: Target,
): Promise<string | undefined> {
  const { topics, configs } = kafka.admin;
  const options = { ...call, validateOnly: true };
  const set = steps.flatMap((step) => (step.step === 'set-config' ? [[step.config, step.to] as const] : []));
  const remove = steps.flatMap((step) => (step.step === 'remove-config' ? step.config : []));
  try {
    for (const step of steps) {
      if (step.step === 'rejected') return step.reason;
      if (step.step === 'create') await topics.create(toNewTopic(step), options);
      if (step.step === 'add-partitions') await topics.addPartitions({ topic, total: step.to }, options);
    }
    if (set.length + remove.length > 0)
      await configs.alter({ type: 'topic', name: topic, set: Object.fromEntries(set), remove }, options);
    return undefined;
  } catch (error) {
    if (error instanceof KafkaError && /^INVALID_|^POLICY_VIOLATION$/.test(error.code)) return error.message;
    throw error;
  }
}

async function toChange(
  declared: DeclaredTopic,
  steps: readonly TopicStep[],
  { kafka: { admin }, call }: Target,
  applications: RunningApplications,
): Promise<TopicChange> {
  const name = declared.topic;
  const first = steps[0]!;
  const action = first.step === 'create' || first.step === 'delete' ? first.step : 'update';
  const current =
    action === 'update' ? await admin.configs.describe({ type: 'topic', name }, call) : undefined;
  const effects = steps.map((step) => findEffect(step, (config) => current?.get(config)?.value ?? ''));
  return {
    action,
    kind: 'topic',
    name,
    details: [...new Set(effects.flatMap(({ detail }) => detail ?? []))],
    risks: [...new Set(effects.flatMap(({ risk }) => risk ?? []))],
    breaks: await applications.find(
      name,
      effects.flatMap(({ breaks }) => breaks ?? []),
    ),
    // topics.apply() would also alter a topic that has appeared since the plan, without a confirmation.
    apply: () =>
      first.step === 'create'
        ? admin.topics.create(toNewTopic(first), call)
        : admin.topics.apply([declared], call),
  };
}

function toNewTopic({
  topic,
  partitions,
  replicationFactor,
  configs,
}: Extract<TopicStep, { step: 'create' }>) {
  return {
    topic,
    configs,
    ...(partitions !== undefined && { partitions }),
    ...(replicationFactor !== undefined && { replicationFactor }),
  };
}
