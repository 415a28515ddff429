// Keeps a source's records out of the topics that control a worker, a registry or a project. A router can
// take the topic from a record's data, and no ACL limits the built-in worker.

import { CONTROL_TOPICS } from '@moldau/protocol';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { DataError } from '@moldau/schemas/data/data-error';

/**
 * @param internalTopics those of this worker, which can have any names
 * @throws DataError
 */
export function rejectControlTopic(topic: string, internalTopics: readonly string[]): void {
  const target = scheduleTargetOf(topic) ?? topic;
  if (CONTROL_TOPICS.includes(target) || internalTopics.includes(target))
    throw new DataError(`A source cannot write to the internal topic ${topic}.`);
}
