// Indexes the config definitions of the other files in this directory, by resource type and config name.
import { type ConfigDefinition, indexByName, listDefinitions } from '../config-definition.ts';
import { GENERAL_CONFIGS, NODE_CONFIGS } from './broker-configs.ts';
import { CLIENT_METRICS_CONFIGS } from './client-metrics-configs.ts';
import { COORDINATOR_CONFIGS } from './coordinator-configs.ts';
import {
  CONSUMER_GROUP_CONFIGS,
  OTHER_GROUP_CONFIGS,
  SHARE_GROUP_CONFIGS,
  STREAMS_GROUP_CONFIGS,
} from './group-configs.ts';
import { IGNORED_BROKER_CONFIGS } from './ignored-broker-configs.ts';
import {
  AUTHORIZER_CONFIGS,
  DELEGATION_TOKEN_CONFIGS,
  ENCODER_CONFIGS,
  SASL_CONFIGS,
  TLS_CONFIGS,
} from './security-configs.ts';
import { OTHER_TOPIC_CONFIGS, SCHEMA_VALIDATION_CONFIGS, TOPIC_CONFIGS } from './topic-configs.ts';

/** The topic and group configs that Kafka lacks. No Kafka release has the backoff of KIP-1395 yet. */
const EXTENSION_NAME = /^(?:moldau|confluent|share\.release\.backoff)\./;

/**
 * Indexes definitions by name and marks them all as `cluster-wide`, which here means only that they can be
 * changed at run time. Update modes matter only for broker configs, because topic, group and client metrics
 * configs can always be changed.
 */
const indexAsDynamic = (definitions: readonly ConfigDefinition[]) =>
  indexByName(
    definitions.map((definition) => ({
      ...definition,
      dynamic: 'cluster-wide',
      extension: EXTENSION_NAME.test(definition.name),
    })),
  );

export const TOPIC_CONFIG_DEFS = indexAsDynamic(
  listDefinitions(TOPIC_CONFIGS, SCHEMA_VALIDATION_CONFIGS, OTHER_TOPIC_CONFIGS),
);
export const CLIENT_METRICS_CONFIG_DEFS = indexAsDynamic(listDefinitions(CLIENT_METRICS_CONFIGS));
export const GROUP_CONFIG_DEFS = indexAsDynamic(
  listDefinitions(CONSUMER_GROUP_CONFIGS, SHARE_GROUP_CONFIGS, STREAMS_GROUP_CONFIGS, OTHER_GROUP_CONFIGS),
);

/** Kafka's broker configs, and Moldau's additions. */
export const BROKER_CONFIG_DEFS = indexByName([
  ...listDefinitions(GENERAL_CONFIGS, NODE_CONFIGS, COORDINATOR_CONFIGS),
  ...listDefinitions(
    AUTHORIZER_CONFIGS,
    DELEGATION_TOKEN_CONFIGS,
    ENCODER_CONFIGS,
    SASL_CONFIGS,
    TLS_CONFIGS,
  ),
  ...[...TOPIC_CONFIG_DEFS.values(), ...GROUP_CONFIG_DEFS.values()].flatMap(
    ({ synonyms = [], min, max, extension = false }) =>
      [...synonyms, min, max].flatMap((related) => (related === undefined ? [] : { ...related, extension })),
  ),
  ...IGNORED_BROKER_CONFIGS,
]);
