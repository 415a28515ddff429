// The constraints on topics that hold the state of a built-in service: the schema registry's topic and the
// schedule topics.
//
// Invariant: no request can give such a topic a second partition, or a config that would lose its records.
import {
  findScheduleConfigError,
  SCHEDULE_TOPIC_CONFIGS,
  scheduleTargetOf,
} from '@moldau/protocol/records/schedule';
import type { ConfigOverrides } from '../metadata-image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import {
  findSchemasConfigError,
  isSchemasTopic,
  SCHEMAS_TOPIC_DEFAULTS,
  schemasPartitionsError,
} from './schemas-topic.ts';

export interface TopicRole {
  /** The configs of the topic unless its creator sets them. */
  readonly defaults: Readonly<Record<string, string>>;
  /** The message for a request that would give the topic a second partition. */
  readonly partitionsError: string;
  findConfigError(configs: ConfigOverrides): string | undefined;
}

/** Returns undefined for an ordinary topic. */
export function topicRole(config: BrokerConfig, topic: string): TopicRole | undefined {
  if (isSchemasTopic(config, topic))
    return {
      defaults: SCHEMAS_TOPIC_DEFAULTS,
      partitionsError: schemasPartitionsError(topic),
      findConfigError: (configs) => findSchemasConfigError(topic, configs),
    };
  if (scheduleTargetOf(topic) === undefined) return undefined;
  return {
    defaults: SCHEDULE_TOPIC_CONFIGS,
    partitionsError: `The topic ${topic} stores schedules, and needs exactly one partition to order them.`,
    findConfigError: (configs) => findScheduleConfigError(topic, (name) => configs.get(name)),
  };
}
