// Plans the `topics:` section. A topic that the file does not list is never changed, and is not drift.

import { keepsWholeTables, topicPrefixOf } from '../file/captured-topics.ts';
import type { Problem, Project } from '../file/project.ts';
import type { SectionPlan, Target } from './change.ts';
import { compareTopics } from './compare-topics.ts';

const RETENTION_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes'];

export async function planTopics(project: Project, target: Target): Promise<SectionPlan> {
  const { changes, problems } = await compareTopics(
    project.topics.map(({ name, ...fields }) => ({
      declared: { topic: name, ...fields },
      path: ['topics', name],
    })),
    target,
  );
  const created = project.topics.filter(({ name }) => changes.get(name)?.action === 'create');
  return {
    changes: project.topics.flatMap(({ name }) => changes.get(name) ?? []),
    problems: [...problems, ...created.flatMap((topic) => checkTableTopic(topic, project))],
  };
}

/** A CDC source creates topics that keep every row. With the default retention, rows would expire. */
function checkTableTopic({ name, configs }: Project['topics'][number], { connectors }: Project): Problem[] {
  const prefix = /^(.+)\.[^.]+\.[^.]+$/.exec(name)?.[1];
  if (prefix === undefined || RETENTION_CONFIGS.some((config) => config in configs)) return [];
  return connectors
    .filter((source) => topicPrefixOf(source) === prefix && keepsWholeTables(source))
    .map((source) => ({
      path: ['topics', name],
      message:
        `the default retention would expire the rows that the connector ${source.name} writes. Remove this ` +
        'entry, so that the connector creates the topic, or set cleanup.policy or retention.ms',
    }));
}
