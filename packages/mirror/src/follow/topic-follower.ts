// Creates the selected topics of the source on this cluster, and keeps their partitions and configs equal.
//
// Invariant: a topic that has not changed causes no metadata change.
import type { ConfigEntry } from '@moldau/client/admin';
import { partitionKey } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import type { SourceTopic } from '@moldau/protocol/mirror';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { describeError, finding, type Finding } from '../finding.ts';
import type { SiteMetadata, TopicMetadata } from '../site/site.ts';
import type { FollowContext } from './follow-context.ts';

/** The configs of all topics are read this often, because that costs the source more than its metadata. */
const CONFIGS_INTERVAL_MS = 30_000;
/** The size of one metadata change, which is computed without yielding. */
const TOPICS_PER_CHANGE = 50;
const TOPICS_PER_REQUEST = 500;
/** A change of a leader epoch matters only when it approaches the copy's. */
const EPOCH_STEP = 1000;
const COPY_EPOCHS_INTERVAL_MS = 3_600_000;

interface FollowedTopic {
  /** The topic's state on both clusters after the last change. */
  readonly shape: string;
  readonly configs: string;
  readonly findings: readonly Finding[];
}

export interface FollowOptions {
  /** If true, the configs of all topics are read now. */
  readonly readsConfigs?: boolean;
  /** What to do with the writable topics of this cluster that the source also has. */
  readonly existing?: ReadonlyMap<string, SourceTopic['existing']>;
}

interface Options extends FollowOptions {
  readonly isMoldau: boolean;
  /** The result of `listSourceCopies`. */
  readonly copies: ReadonlyMap<string, string>;
}

export class TopicFollower {
  #followed = new Map<string, FollowedTopic>();
  #configsReadMs = -Infinity;

  /** Returns the findings about all selected topics. */
  async follow(context: FollowContext, metadata: SiteMetadata, options: Options): Promise<Finding[]> {
    const selected = selectTopics(context, metadata);
    const nowMs = context.clock.monotonic();
    const readsConfigs = options.readsConfigs === true || nowMs - this.#configsReadMs >= CONFIGS_INTERVAL_MS;
    const due = selected.filter(
      (topic) =>
        readsConfigs || this.#followed.get(topic.name)?.shape !== describeShape(context, topic, options),
    );
    for (let from = 0; from < due.length; from += TOPICS_PER_REQUEST)
      await this.#followSome(context, due.slice(from, from + TOPICS_PER_REQUEST), options);
    if (readsConfigs) this.#configsReadMs = nowMs;
    this.#followed = new Map(selected.map(({ name }) => [name, this.#followed.get(name)!]));
    return [...this.#followed.values()].flatMap(({ findings }) => findings);
  }

  async #followSome(
    context: FollowContext,
    topics: readonly TopicMetadata[],
    options: Options,
  ): Promise<void> {
    const { existing, isMoldau } = options;
    const { source, target, mirror, call } = context;
    const resources = topics.map(({ name }) => ({ type: 'topic' as const, name }));
    const added = topics.filter(({ name }) => !target.image.mirroredTopics.has(name));
    const [described, ends] = await Promise.all([
      source.admin.configs.describe(resources, call),
      source.offsets(
        added.flatMap(({ partitions }) => partitions),
        'end',
        call,
      ),
    ]);
    const changed: (readonly [TopicMetadata, SourceTopic])[] = [];
    for (const [index, { value, error }] of [...described].entries()) {
      const topic = topics[index]!;
      const { name, id, errorCode, partitions } = topic;
      const endOffsets = partitions.flatMap(
        ({ partition }) => ends.get(partitionKey({ topic: name, partition })) ?? [],
      );
      const problem =
        (errorCode === ErrorCode.NONE
          ? undefined
          : `The source reports ${errorName(errorCode)} for the topic.`) ??
        (error && `The topic's configs cannot be read: ${describeError(error)}`) ??
        (isMoldau ? checkCircular(context, name, options) : checkSchedules(context, name)) ??
        endOffsets.find((end) => typeof end === 'string');
      if (problem !== undefined) {
        this.#followed.set(name, {
          shape: '',
          configs: '',
          findings: [finding('topic-skipped', problem, { topic: name })],
        });
        continue;
      }
      const configs = toConfigs(value!);
      const before = this.#followed.get(name);
      const isUnchanged =
        before?.shape === describeShape(context, topic, options) &&
        before.configs === JSON.stringify(configs);
      // A topic that was skipped is retried, because a limit of this cluster may have changed.
      if (isUnchanged && !before.findings.some(({ isBlocking }) => isBlocking)) continue;
      const leaderEpochs = partitions.map(({ leaderEpoch }) => leaderEpoch);
      const numbers = endOffsets.filter((end) => typeof end === 'number');
      changed.push([
        topic,
        { name, id, leaderEpochs, endOffsets: numbers, configs, existing: existing?.get(name) },
      ]);
    }
    for (let from = 0; from < changed.length; from += TOPICS_PER_CHANGE) {
      const part = changed.slice(from, from + TOPICS_PER_CHANGE);
      const notices = await target.apply(mirror.name, {
        kind: 'follow',
        topics: part.map(([, each]) => each),
      });
      for (const [topic, { name, configs }] of part)
        this.#followed.set(name, {
          shape: describeShape(context, topic, options),
          configs: JSON.stringify(configs),
          findings: notices.flatMap((each) =>
            each.topic === name ? [finding(each.kind, each.message, each)] : [],
          ),
        });
    }
  }
}

/** Lists the topics that the mirror copies or should copy. A copied topic stays if the patterns change. */
export function selectTopics(
  { mirror, selection, target }: Pick<FollowContext, 'mirror' | 'selection' | 'target'>,
  { topics }: SiteMetadata,
): TopicMetadata[] {
  const released = new Set(mirror.releasedTopics);
  return [...topics.values()].filter(({ name, isInternal }) => {
    const mirrored = target.image.mirroredTopics.get(name);
    if (mirrored?.mirror === mirror.name) return !mirrored.isClosing;
    return !isInternal && !released.has(name) && selection.hasTopic(name);
  });
}

/**
 * In Kafka, a user without access to `T` can fill `_schedules.T`. This cluster would deliver those records.
 */
function checkSchedules({ selection, target }: FollowContext, name: string): string | undefined {
  const topic = scheduleTargetOf(name);
  if (topic === undefined || selection.namesSchedules(name) || target.image.mirroredTopics.has(name))
    return undefined;
  return (
    `This cluster would deliver the topic's records to ${topic}. If you trust everyone who can write to it, ` +
    `add '_schedules\\..*' to --topics. Otherwise add that pattern to --exclude.`
  );
}

/** After a deletion here, a topic that the source mirrors from this cluster would return as a copy. */
function checkCircular(
  { target, mirror }: FollowContext,
  name: string,
  { copies }: Options,
): string | undefined {
  const { clusterId, mirroredTopics } = target.image;
  // All clusters in a chain of standbys have the same id.
  if (copies.get(name) !== clusterId || mirror.sourceClusterId === clusterId || mirroredTopics.has(name))
    return undefined;
  return 'The source\'s topic is a copy of this cluster\'s. Exclude it with "moldau mirror update --exclude".';
}

function describeShape(
  { target, clock }: FollowContext,
  { name, id, partitions }: TopicMetadata,
  { copies }: Options,
): string {
  // No batch has the leader epoch of a copy. In a cycle of mirrors, the clusters would outbid each other.
  const epochs = copies.has(name)
    ? [partitions.length, `hour ${Math.floor(clock.monotonic() / COPY_EPOCHS_INTERVAL_MS)}`]
    : partitions.map(({ leaderEpoch }) => Math.floor(leaderEpoch / EPOCH_STEP));
  return [id, target.image.topics.get(name)?.id, ...epochs].join();
}

const toConfigs = (entries: ReadonlyMap<string, ConfigEntry>): SourceTopic['configs'] =>
  [...entries.values()].flatMap(({ name, value, source }) =>
    value === null ? [] : [{ name, value, isOverride: source === 'topic' }],
  );
