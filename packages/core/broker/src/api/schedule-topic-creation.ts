// Decides who may create a schedule topic. Scheduling a record needs the same permission as sending it, so a
// client that may write to a topic may also create its schedule topic.
//
// Invariant: without the CREATE permission, a client creates at most one partition for each existing topic,
// and only with the standard configs.
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import { SCHEDULE_TOPIC_CONFIGS, scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { TopicToCreate } from '../metadata/controller/topics.ts';
import type { Client } from '../security/acls/access-control.ts';
import type { BrokerContext } from './context.ts';

/** Returns true if `name` is the schedule topic of an existing topic to which the client may write. */
export function canCreateScheduleTopic(
  { access, metadata }: BrokerContext,
  client: Client,
  name: string,
  configs: TopicToCreate['configs'] = [],
): boolean {
  const target = scheduleTargetOf(name);
  return (
    target !== undefined &&
    metadata.image.topics.has(target) &&
    configs.every((config) => SCHEDULE_TOPIC_CONFIGS[config.name] === config.value) &&
    access.isAllowed(client, AclOperation.WRITE, ResourceType.TOPIC, target)
  );
}
