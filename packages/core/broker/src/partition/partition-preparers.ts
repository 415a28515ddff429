// Chooses how the batches of each partition are validated: as schedules, or as ordinary records.
import { PRIVILEGED_TOPICS } from '@moldau/protocol';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { BrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import type { TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import type { BatchPreparer, Preparer } from './batch-preparer.ts';
import { SchedulePreparer, type ScheduleTarget } from './schedule-preparer.ts';
import type { SchemaValidation } from './schema-validation.ts';
import type { PartitionId } from '../storage/partition-log.ts';

interface PreparerSources {
  readonly image: () => MetadataImage;
  readonly config: BrokerConfig;
  readonly preparer: BatchPreparer;
  readonly schemaValidation: SchemaValidation;
}

/** Returns a function that creates the preparer of a partition. */
export function partitionPreparers(
  sources: PreparerSources,
): (id: PartitionId, traffic: TopicTraffic) => Preparer {
  const { image, config, preparer, schemaValidation } = sources;
  return (id, traffic) => {
    const name = scheduleTargetOf(id.topic);
    if (name === undefined) return schemaValidation.forPartition(id, traffic);
    const targetPreparer = schemaValidation.forPartition({ ...id, topic: name }, traffic);
    const describeTarget = (current: MetadataImage): ScheduleTarget | string => {
      const topic = current.topics.get(name);
      if (topic === undefined) return `The topic ${name} does not exist.`;
      // A stranger's schedule could be delivered after the broker has been secured.
      if (topic.internal || PRIVILEGED_TOPICS.includes(name)) return `The topic ${name} is internal.`;
      const partitions = topic.partitions.length;
      return { name, partitions, config: getTopicConfig(current, config, name), preparer: targetPreparer };
    };
    const targets = new WeakMap<MetadataImage, ScheduleTarget | string>();
    return new SchedulePreparer(preparer, () => {
      const current = image();
      if (!targets.has(current)) targets.set(current, describeTarget(current));
      return targets.get(current)!;
    });
  };
}
