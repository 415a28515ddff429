import type { ConfigOverrides } from '../image/image.ts';
import { TOPIC_SETTINGS } from './all-settings.ts';
import type { BrokerConfigLayer } from './config-source.ts';
import { parseSetting } from './setting-value.ts';
import { topicSetting } from './topic-config.ts';

/**
 * Validates a topic's configs, individually and in combination, and returns all errors with Kafka's messages.
 * Kafka reports the first as INVALID_CONFIG.
 *
 * @param layers the broker configs, which provide the values that the topic does not override
 */
export function topicConfigProblems(
  configs: ConfigOverrides,
  layers: readonly BrokerConfigLayer[],
): string[] {
  const problems: string[] = [];
  for (const [name, text] of configs) {
    const definition = TOPIC_SETTINGS.get(name);
    if (definition === undefined) {
      problems.push(`Unknown topic config name: ${name}`);
      continue;
    }
    const parsed = parseSetting(definition, text);
    if ('problem' in parsed) {
      problems.push(parsed.problem);
    } else if (name === 'remote.storage.enable' && parsed.value === true) {
      problems.push(
        'Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.',
      );
    }
  }
  if (problems.length === 0) {
    const minCompactionLagMs = topicSetting('min.compaction.lag.ms', configs, layers) as number;
    const maxCompactionLagMs = topicSetting('max.compaction.lag.ms', configs, layers) as number;
    if (minCompactionLagMs > maxCompactionLagMs) {
      problems.push(
        `conflict topic config setting min.compaction.lag.ms (${minCompactionLagMs}) > max.compaction.lag.ms (${maxCompactionLagMs})`,
      );
    }
  }
  return problems;
}
