// Plans the topics and group configs that a client sets up by itself if it may. A service may not.

import { ensureTopic } from '@moldau/client/cluster';
import { idsTopic, isWorkerGroupSetUp, QueueTopics, setUpWorkerGroup } from '@moldau/client/queue-admin';
import { FAILURE_TOPIC_CONFIGS, retryTopic } from '@moldau/client/service';
import { SCHEDULE_TOPIC_CONFIGS, scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { Project } from '../file/project.ts';
import type { Change, Target } from '../plan/change.ts';
import { type ClusterFacts, consumersOf, declaredTopics, deriveAccess, toAcl } from './derive-access.ts';

export async function planClientResources(
  project: Project,
  { kafka }: Target,
  facts: ClusterFacts,
): Promise<Change[]> {
  const { cluster } = kafka;
  const changes: Change[] = [];
  for (const { name, absent } of project.queues) {
    const update = (detail: string, apply: Change['apply']): void =>
      void changes.push({ action: 'update', kind: 'queue', name, details: [detail], apply });
    if (absent === true || project.services.length === 0) continue;
    // A queue that a client has created lacks this topic until a job has an id.
    if (facts.isMoldau && facts.topics.includes(name) && !facts.topics.includes(idsTopic(name)))
      update('add the topic for job ids', () => new QueueTopics(kafka, name).prepareIds());
    if (
      project.services.some(({ works }) => works?.includes(name)) &&
      !(await isWorkerGroupSetUp(cluster, name))
    )
      update('set up retries and dead letters', () => setUpWorkerGroup(cluster, name));
  }
  const known = new Set([...facts.topics, ...declaredTopics(project)]);
  const addTopic = (name: string, configs: Readonly<Record<string, string>>): void => {
    if (known.has(name)) return;
    known.add(name);
    const apply = (): Promise<void> => ensureTopic(cluster, name, configs, cluster.requestTimeout);
    changes.push({ action: 'create', kind: 'topic', name, details: [], apply });
  };
  for (const service of project.services) {
    for (const { group, retries } of consumersOf(service))
      if (retries) addTopic(retryTopic(group), FAILURE_TOPIC_CONFIGS);
    // Moldau lets the writers of a topic create its schedule topic.
    if (facts.isMoldau) continue;
    for (const grant of deriveAccess(service, project, facts).grants) {
      const { resourceName, pattern } = toAcl(service.name, grant);
      if (pattern === 'literal' && scheduleTargetOf(resourceName) !== undefined)
        addTopic(resourceName, SCHEDULE_TOPIC_CONFIGS);
    }
  }
  return changes;
}
