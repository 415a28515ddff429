// Derives from the config of a CDC source which topics it creates, without asking a worker.

import { POSTGRES_SOURCE } from '@moldau/protocol';
import type { ProjectConnector } from './project.ts';

/** Before Debezium 2.0, the config was named `database.server.name`. */
export function topicPrefixOf({ config }: ProjectConnector): string | undefined {
  return config['topic.prefix'] ?? config['database.server.name'];
}

/** With Debezium's class name, a source creates topics with the default retention, as Debezium does. */
export function keepsWholeTables({ config }: ProjectConnector): boolean {
  const { shortName, shortNameDefaults } = POSTGRES_SOURCE;
  const configs = { ...(config['connector.class'] === shortName && shortNameDefaults), ...config };
  return configs['whole.table.topics']?.toLowerCase() === 'true';
}
