import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { InternalTopic } from '../coordinator/group/streams/configured-topology.ts';
import { askedPartitions, createTopics, type TopicToCreate } from '../metadata/create-topics.ts';
import { tooManyPartitions } from '../metadata/partition-limits.ts';
import { propose } from './propose.ts';
import type { RequestContext, Services } from './services.ts';

const SHOWN = 3;

/**
 * Creates the repartition and changelog topics of a Kafka Streams application, using the member's ACLs and
 * quota. Resolves to a status message if some could not be created, else undefined.
 */
export async function makeStreamsTopics(
  services: Services,
  context: RequestContext,
  missing: readonly InternalTopic[],
): Promise<string | undefined> {
  const { access, settings, random } = services;
  const forbidden = missing.map(({ name }) => name).filter((name) => !access.mayCreateTopic(context, name));
  if (forbidden.length > 0) return `Unauthorized to CREATE on topics ${forbidden.join(', ')}.`;
  const topics = missing.map(({ name, partitions, replicationFactor, topicConfigs }): TopicToCreate => ({
    name,
    numPartitions: partitions,
    replicationFactor: replicationFactor === 0 ? -1 : replicationFactor,
    assignments: [],
    configs: topicConfigs.map(({ key, value }) => ({ name: key, value })),
  }));
  const asked = topics.reduce((sum, topic) => sum + askedPartitions(topic, settings), 0);
  const tooMany = tooManyPartitions(asked, settings);
  if (tooMany !== undefined) return `Creation failed: ${tooMany.errorMessage}.`;
  const quota = services.mutationQuotas.for(context, true);
  const { answer, failure } = await propose(services, (image) =>
    createTopics(image, topics, { settings, random, validateOnly: false, quota }),
  );
  const failed = (answer ?? topics.map(({ name }) => ({ name, ...failure }))).filter(
    // Another member may have created the topic concurrently.
    ({ errorCode }) => errorCode !== ErrorCode.NONE && errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS,
  );
  if (failed.length === 0) return undefined;
  const shown = failed.slice(0, SHOWN).map(({ name, errorMessage }) => `${name} (${errorMessage})`);
  const more = failed.length > SHOWN ? ` and ${failed.length - SHOWN} more` : '';
  return `Creation failed: ${shown.join(', ')}${more}.`;
}
