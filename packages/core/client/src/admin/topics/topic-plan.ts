// Compares a topic declaration with the existing topic and returns the steps that reconcile them.
//
// Invariants:
// - A topic is deleted only if it is declared with `absent: true`.
// - A declaration with fewer partitions than the topic has is rejected.
// - Undeclared configs are kept unless `removeOtherConfigs` is set.
// - The plan is empty if the topic matches its declaration.

import type { ConfigValue } from './create-topics.ts';

export interface DeclaredTopic {
  readonly topic: string;
  /**
   * The number of partitions. If omitted, an existing topic keeps its count and a new topic gets the broker's
   * default.
   */
  readonly partitions?: number;
  readonly replicationFactor?: number;
  /** Topic configs. Null resets a config to its default. */
  readonly configs?: Readonly<Record<string, ConfigValue | null>>;
  /** Resets all undeclared configs to their defaults. Defaults to false. */
  readonly removeOtherConfigs?: boolean;
  /** Deletes the topic if it exists. Defaults to false. */
  readonly absent?: boolean;
}

export type TopicStep =
  | {
      readonly step: 'create';
      readonly topic: string;
      readonly partitions: number | undefined;
      readonly replicationFactor: number | undefined;
      readonly configs: Readonly<Record<string, string>>;
    }
  | { readonly step: 'delete'; readonly topic: string }
  | { readonly step: 'add-partitions'; readonly topic: string; readonly from: number; readonly to: number }
  | {
      readonly step: 'set-config';
      readonly topic: string;
      readonly config: string;
      readonly from: string | null;
      readonly to: string;
    }
  | {
      readonly step: 'remove-config';
      readonly topic: string;
      readonly config: string;
      readonly from: string | null;
    }
  | {
      readonly step: 'reassign';
      readonly topic: string;
      readonly partition: number;
      readonly from: readonly number[];
      readonly to: readonly number[];
    }
  /**
   * The declaration cannot be satisfied. If a plan contains a `rejected` step, no step of that plan is
   * executed.
   */
  | { readonly step: 'rejected'; readonly topic: string; readonly reason: string };

/** The current state of a topic. */
export interface ExistingTopic {
  /** The replicas, indexed by partition. */
  readonly replicas: readonly (readonly number[])[];
  /** The configs that are set at topic level. */
  readonly configs: ReadonlyMap<string, string | null>;
}

/**
 * Computes the steps for one topic.
 *
 * @param brokers the IDs of the brokers that can host replicas
 */
export function planTopic(
  declared: DeclaredTopic,
  existing: ExistingTopic | undefined,
  brokers: readonly number[],
): TopicStep[] {
  const { topic } = declared;
  if (declared.absent === true) return existing === undefined ? [] : [{ step: 'delete', topic }];
  if (existing === undefined) return [createStep(declared)];
  return [
    ...partitionSteps(declared, existing),
    ...replicaSteps(declared, existing, brokers),
    ...configSteps(declared, existing),
  ];
}

function createStep({ topic, partitions, replicationFactor, configs }: DeclaredTopic): TopicStep {
  const set = Object.entries(configs ?? {}).flatMap(([name, value]) =>
    value === null ? [] : [[name, String(value)] as const],
  );
  return { step: 'create', topic, partitions, replicationFactor, configs: Object.fromEntries(set) };
}

function partitionSteps({ topic, partitions }: DeclaredTopic, { replicas }: ExistingTopic): TopicStep[] {
  const from = replicas.length;
  if (partitions === undefined || partitions === from) return [];
  if (partitions > from) return [{ step: 'add-partitions', topic, from, to: partitions }];
  const reason =
    `the topic has ${from} partitions, and the count cannot be reduced to ${partitions}. Declare ` +
    `${from} partitions, or delete and recreate the topic`;
  return [{ step: 'rejected', topic, reason }];
}

function replicaSteps(
  { topic, replicationFactor }: DeclaredTopic,
  { replicas }: ExistingTopic,
  brokers: readonly number[],
): TopicStep[] {
  if (replicationFactor === undefined) return [];
  const differing = replicas.some((current) => current.length !== replicationFactor);
  if (!differing) return [];
  if (replicationFactor > brokers.length) {
    const reason = `the replication factor ${replicationFactor} exceeds the number of brokers (${brokers.length})`;
    return [{ step: 'rejected', topic, reason }];
  }
  const replicaCounts = new Map(brokers.map((broker) => [broker, 0]));
  for (const current of replicas)
    for (const broker of current) replicaCounts.set(broker, (replicaCounts.get(broker) ?? 0) + 1);
  return replicas.flatMap((current, partition) => {
    if (current.length === replicationFactor) return [];
    const to = resizeReplicas(current, replicationFactor, brokers, replicaCounts);
    return [{ step: 'reassign' as const, topic, partition, from: current, to }];
  });
}

/**
 * Returns a replica list of length `count`. The leading replicas of `current` are kept, so the preferred
 * leader does not change. New replicas go to the brokers that host the fewest replicas of this topic.
 *
 * @param replicaCounts the number of replicas of this topic on each broker. This function updates it.
 */
function resizeReplicas(
  current: readonly number[],
  count: number,
  brokers: readonly number[],
  replicaCounts: Map<number, number>,
): number[] {
  const to = current.slice(0, count);
  for (const removed of current.slice(count))
    replicaCounts.set(removed, (replicaCounts.get(removed) ?? 1) - 1);
  while (to.length < count) {
    const candidates = brokers.filter((broker) => !to.includes(broker));
    const leastLoaded = candidates.reduce((best, broker) =>
      (replicaCounts.get(broker) ?? 0) < (replicaCounts.get(best) ?? 0) ? broker : best,
    );
    replicaCounts.set(leastLoaded, (replicaCounts.get(leastLoaded) ?? 0) + 1);
    to.push(leastLoaded);
  }
  return to;
}

function configSteps(declared: DeclaredTopic, existing: ExistingTopic): TopicStep[] {
  const { topic } = declared;
  const wanted = declared.configs ?? {};
  const steps: TopicStep[] = [];
  for (const [config, value] of Object.entries(wanted)) {
    const from = existing.configs.get(config) ?? null;
    if (value === null) {
      if (existing.configs.has(config)) steps.push({ step: 'remove-config', topic, config, from });
    } else if (from === null || normalize(from) !== normalize(String(value))) {
      steps.push({ step: 'set-config', topic, config, from, to: String(value) });
    }
  }
  if (declared.removeOtherConfigs === true) {
    for (const [config, from] of existing.configs) {
      if (!Object.hasOwn(wanted, config)) steps.push({ step: 'remove-config', topic, config, from });
    }
  }
  return steps;
}

/** A broker reports the value that it has parsed, such as `0.5` for `0.50`, and `a,b` for `a, b`. */
function normalize(value: string): string {
  const text = value.trim();
  if (/^[+-]?\d+$/.test(text)) return String(BigInt(text));
  if (/^[+-]?\d*\.?\d+(?:e[+-]?\d+)?$/i.test(text)) return String(Number(text));
  if (/^(?:true|false)$/i.test(text)) return text.toLowerCase();
  return text
    .split(',')
    .map((item) => item.trim())
    .join(',');
}
