// Broker and topic configs, for the CLI and the storage tools.

export { type BrokerConfig, parseBrokerConfig } from '../config/broker-config.ts';
export { BROKER_CONFIG_DEFS } from '../config/definitions/all-configs.ts';
export { GROUP_METADATA_TOPIC, INTERNAL_TOPICS } from '../config/internal-topics.ts';
export { getTopicConfig, validateTopicConfigs } from '../config/topic-config.ts';
