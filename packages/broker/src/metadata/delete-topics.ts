// Validates DeleteTopics requests, by name or by id (KIP-516). Error codes and messages match Kafka's. Unlike
// Kafka, Moldau does not allow deleting internal topics, because they hold group and transaction state.
import { errorMessage, ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MutationQuota } from '../security/quotas/mutation-quotas.ts';
import type { BrokerConfig } from '../settings/broker-settings.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, TopicImage } from '../image/image.ts';

/** One topic of the request. Exactly one of the two fields must be non-null. */
export interface TopicToDelete {
  readonly name: string | null;
  /** Base64url, or null (the zero UUID) if the topic is identified by name. */
  readonly topicId: string | null;
}

export interface DeletedTopic extends Outcome {
  readonly name: string | null;
  readonly topicId: string | null;
}

/**
 * A proposal for `MetadataStore.propose`. Results are in request order. Each deleted partition is charged to
 * `quota`, if there is one.
 */
export function deleteTopics(
  image: MetadataImage,
  topics: readonly TopicToDelete[],
  { config, quota }: { readonly config: BrokerConfig; readonly quota?: MutationQuota | undefined },
): { readonly changes: readonly MetadataChange[]; readonly response: readonly DeletedTopic[] } {
  quota?.begin();
  const changes: MetadataChange[] = [];
  const occurrences = new Map<string, number>();
  for (const topic of topics) {
    const found = findTopic(image, topic);
    if ('id' in found) {
      occurrences.set(found.id, (occurrences.get(found.id) ?? 0) + 1);
    }
  }
  const response = topics.map((requested): DeletedTopic => {
    const topic = config.deleteTopicEnable
      ? findTopic(image, requested)
      : errorOutcome(ErrorCode.TOPIC_DELETION_DISABLED, errorMessage(ErrorCode.TOPIC_DELETION_DISABLED));
    if ('errorCode' in topic) {
      return { ...requested, ...topic };
    }
    const named = { name: topic.name, topicId: topic.id };
    if ((occurrences.get(topic.id) as number) > 1) {
      return {
        ...named,
        ...errorOutcome(
          ErrorCode.INVALID_REQUEST,
          requested.name === null ? 'Duplicate topic id.' : 'Duplicate topic name.',
        ),
      };
    }
    if (topic.internal) {
      return {
        ...named,
        ...errorOutcome(
          ErrorCode.INVALID_TOPIC_EXCEPTION,
          `The topic ${topic.name} is internal and cannot be deleted.`,
        ),
      };
    }
    const exceeded = quota?.take(topic.partitions.length);
    if (exceeded !== undefined) {
      return { ...named, ...exceeded };
    }
    changes.push({ kind: 'topic-deleted', name: topic.name, id: topic.id });
    return { ...named, ...SUCCESS };
  });
  return { changes, response };
}

function findTopic(image: MetadataImage, { name, topicId }: TopicToDelete): TopicImage | Outcome {
  if (name !== null && topicId !== null) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, 'You may not specify both topic name and topic id.');
  }
  if (name === null && topicId === null) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, 'Neither topic name nor id were specified.');
  }
  const unknown = name === null ? ErrorCode.UNKNOWN_TOPIC_ID : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  return (
    image.topics.get(name ?? image.topicNamesById.get(topicId as string) ?? '') ??
    errorOutcome(unknown, errorMessage(unknown))
  );
}
