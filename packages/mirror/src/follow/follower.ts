// One round of a mirror's coordinator: it reads the source's metadata, and copies everything except records.
//
//   identify the source -> topics and configs -> ACLs, users, quotas -> group offsets -> share groups
//
// Invariants:
// - Nothing is copied from another cluster than the one that the mirror was created for.
// - A source that has lost all mirrored topics causes no deletion of offsets, users or ACLs.
import { ErrorCode } from '@moldau/protocol';
import type { DescribeMirrorsResponse } from '@moldau/protocol/messages/describe-mirrors';
import { MirrorError } from '@moldau/protocol/mirror';
import { otherClusterMessage } from '../copy/copier.ts';
import { finding, type Finding } from '../finding.ts';
import type { SiteMetadata, TopicMetadata } from '../site/site.ts';
import { copyEntries } from './entries.ts';
import { type FollowContext, identifySource, listMirroredTopics } from './follow-context.ts';
import { copyGroupOffsets, type GroupOffsets } from './group-offsets.ts';
import { ShareFollower } from './share-follower.ts';
import { type FollowOptions, selectTopics, TopicFollower } from './topic-follower.ts';

const CIRCULAR =
  'The source\'s topic is a copy of this cluster\'s. Exclude it with "moldau mirror update --exclude".';

const COPY_EPOCHS_INTERVAL_MS = 3_600_000;

export interface SourceView {
  readonly metadata: SiteMetadata;
  readonly isMoldau: boolean;
  /** The mirrored topics that the source still has, with the same id. */
  readonly topics: ReadonlySet<string>;
  /** True if there are mirrored topics, and the source has none of them. */
  readonly isReplaced: boolean;
  readonly findings: readonly Finding[];
}

export class Follower {
  readonly #topics = new TopicFollower();
  readonly #shares = new ShareFollower();
  #copyEpochsReadMs = -Infinity;

  /** @throws KafkaError or MirrorError if the source cannot be used */
  async followTopics(context: FollowContext, options: FollowOptions = {}): Promise<SourceView> {
    const { source, target, mirror, call } = context;
    const [moldau, metadata] = await Promise.all([identifySource(context), source.metadata('all', call)]);
    if (metadata.clusterId !== mirror.sourceClusterId)
      throw new MirrorError(
        ErrorCode.INCONSISTENT_CLUSTER_ID,
        otherClusterMessage(metadata.clusterId, mirror.sourceClusterId),
      );
    const isMoldau = moldau !== undefined;
    if (isMoldau)
      await target.apply(mirror.name, { kind: 'separate-producer-ids', sourceNextId: moldau.nextProducerId });
    const circular = findCircularTopics(context, metadata, moldau);
    const others = new Map([...metadata.topics].filter(([name]) => !circular.has(name)));
    const nowMs = context.clock.monotonic();
    if (options.readsConfigs === true || nowMs - this.#copyEpochsReadMs >= COPY_EPOCHS_INTERVAL_MS)
      this.#copyEpochsReadMs = nowMs;
    else hideEpochsOfCopies(context, others, moldau);
    const findings = await this.#topics.follow(
      context,
      { ...metadata, topics: others },
      { ...options, isMoldau },
    );
    for (const topic of circular) findings.push(finding('topic-skipped', CIRCULAR, { topic }));
    const mirrored = listMirroredTopics(context);
    const topics = new Set(
      mirrored.filter(
        (name) => metadata.topics.get(name)?.id === target.image.mirroredTopics.get(name)!.sourceId,
      ),
    );
    const isReplaced = mirrored.length > 0 && topics.size === 0;
    return { metadata, isMoldau, topics, isReplaced, findings };
  }

  /**
   * Copies group offsets, share groups and entries.
   * @param isStable true to report the offsets that an open transaction holds
   * @throws KafkaError or MirrorError if the source cannot be used
   */
  async followState(
    context: FollowContext,
    { topics, isReplaced }: Pick<SourceView, 'topics' | 'isReplaced'>,
    isStable: boolean,
  ): Promise<{ readonly findings: Finding[]; readonly offsets: GroupOffsets }> {
    if (isReplaced) {
      const message =
        'The source has none of the mirrored topics. Offsets, users and ACLs are left as they are.';
      return { findings: [finding('source-error', message)], offsets: new Map() };
    }
    const entries = await copyEntries(context);
    const { findings, offsets } = await copyGroupOffsets(context, topics, isStable);
    return { findings: [...entries, ...findings, ...(await this.#shares.follow(context, topics))], offsets };
  }
}

/**
 * Lists the selected topics that the source mirrors from this cluster. After a deletion here, such a topic
 * would return as a read-only copy of its own copy.
 */
function findCircularTopics(
  context: FollowContext,
  metadata: SiteMetadata,
  moldau: DescribeMirrorsResponse | undefined,
): Set<string> {
  const { clusterId, mirroredTopics } = context.target.image;
  // All clusters in a chain of standbys have the same id.
  if (moldau === undefined || metadata.clusterId === clusterId) return new Set();
  const copies = new Set(
    moldau.mirrors
      .filter(({ sourceClusterId }) => sourceClusterId === clusterId)
      .flatMap(({ topics }) => topics.map(({ name }) => name)),
  );
  return new Set(
    selectTopics(context, metadata)
      .map(({ name }) => name)
      .filter((name) => copies.has(name) && !mirroredTopics.has(name)),
  );
}

/**
 * Keeps this cluster from following the leader epochs of topics that are copies in the source too. No batch
 * has those epochs. In a cycle of mirrors, the clusters would outbid each other until the epochs run out.
 */
function hideEpochsOfCopies(
  { target: { image } }: FollowContext,
  topics: Map<string, TopicMetadata>,
  moldau: DescribeMirrorsResponse | undefined,
): void {
  for (const { name } of moldau?.mirrors.flatMap((mirror) => mirror.topics) ?? []) {
    const topic = topics.get(name);
    if (topic === undefined || !image.mirroredTopics.has(name)) continue;
    if (topic.partitions.length !== image.topics.get(name)!.partitions.length) continue;
    topics.set(name, { ...topic, partitions: topic.partitions.map((each) => ({ ...each, leaderEpoch: 0 })) });
  }
}
