import type { ConfigOverrides } from '../image/image.ts';
import { TOPIC_CONFIG_DEFS } from './all-settings.ts';
import type { BrokerConfigLayer } from './config-source.ts';
import { parseConfigValue } from './setting-value.ts';
import { getTopicConfigValue } from './topic-config.ts';

/**
 * Validates a topic's configs, individually and in combination, and returns all errors with Kafka's messages.
 * Kafka reports the first as INVALID_CONFIG.
 *
 * @param layers the broker configs, which provide the values that the topic does not override
 */
export function validateTopicConfigs(
  configs: ConfigOverrides,
  layers: readonly BrokerConfigLayer[],
): string[] {
  const errors: string[] = [];
  for (const [name, text] of configs) {
    const definition = TOPIC_CONFIG_DEFS.get(name);
    if (definition === undefined) {
      errors.push(`Unknown topic config name: ${name}`);
      continue;
    }
    const parsed = parseConfigValue(definition, text);
    if ('error' in parsed) {
      errors.push(parsed.error);
    } else if (name === 'remote.storage.enable' && parsed.value === true) {
      errors.push(
        'Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.',
      );
    }
  }
  if (errors.length === 0) {
    const minCompactionLagMs = getTopicConfigValue('min.compaction.lag.ms', configs, layers) as number;
    const maxCompactionLagMs = getTopicConfigValue('max.compaction.lag.ms', configs, layers) as number;
    if (minCompactionLagMs > maxCompactionLagMs) {
      errors.push(
        `conflict topic config setting min.compaction.lag.ms (${minCompactionLagMs}) > max.compaction.lag.ms (${maxCompactionLagMs})`,
      );
    }
  }
  return errors;
}
