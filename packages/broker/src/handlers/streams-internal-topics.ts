import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { InternalTopic } from '../coordinator/group/streams/configured-topology.ts';
import { countRequestedPartitions, createTopics, type TopicToCreate } from '../metadata/create-topics.ts';
import { checkPartitionsPerRequest } from '../metadata/partition-limits.ts';
import { propose } from './propose.ts';
import type { RequestContext, Services } from './services.ts';

const MAX_REPORTED_FAILURES = 3;

/**
 * Creates the repartition and changelog topics of a Kafka Streams application, using the member's ACLs and
 * quota. Resolves to a status message if some could not be created, else undefined.
 */
export async function createStreamsInternalTopics(
  services: Services,
  context: RequestContext,
  missing: readonly InternalTopic[],
): Promise<string | undefined> {
  const { access, config, random } = services;
  const unauthorized = missing.map(({ name }) => name).filter((name) => !access.canCreateTopic(context, name));
  if (unauthorized.length > 0) return `Unauthorized to CREATE on topics ${unauthorized.join(', ')}.`;
  const topics = missing.map(({ name, partitions, replicationFactor, topicConfigs }): TopicToCreate => ({
    name,
    numPartitions: partitions,
    replicationFactor: replicationFactor === 0 ? -1 : replicationFactor,
    assignments: [],
    configs: topicConfigs.map(({ key, value }) => ({ name: key, value })),
  }));
  const requested = topics.reduce((sum, topic) => sum + countRequestedPartitions(topic, config), 0);
  const tooMany = checkPartitionsPerRequest(requested, config);
  if (tooMany !== undefined) return `Creation failed: ${tooMany.errorMessage}.`;
  const quota = services.mutationQuotas.forRequest(context, true);
  const { result, failure } = await propose(services, (image) =>
    createTopics(image, topics, { config, random, validateOnly: false, quota }),
  );
  const failed = (result ?? topics.map(({ name }) => ({ name, ...failure }))).filter(
    // Another member may have created the topic concurrently.
    ({ errorCode }) => errorCode !== ErrorCode.NONE && errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS,
  );
  if (failed.length === 0) return undefined;
  const shown = failed.slice(0, MAX_REPORTED_FAILURES).map(({ name, errorMessage }) => `${name} (${errorMessage})`);
  const more = failed.length > MAX_REPORTED_FAILURES ? ` and ${failed.length - MAX_REPORTED_FAILURES} more` : '';
  return `Creation failed: ${shown.join(', ')}${more}.`;
}
