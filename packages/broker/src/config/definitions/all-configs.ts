// All config definitions, by resource type.
import { IGNORED_BROKER_CONFIGS } from './ignored-broker-configs.ts';
import { CLIENT_METRICS_CONFIGS as CLIENT_METRICS_ROWS } from './client-metrics-configs.ts';
import { GROUP_CONFIGS as GROUP_ROWS } from './group-configs.ts';
import { GENERAL_BROKER_CONFIGS } from './general-broker-configs.ts';
import { CONSUMER_BROKER_CONFIGS } from './consumer-broker-configs.ts';
import { COORDINATOR_BROKER_CONFIGS } from './coordinator-broker-configs.ts';
import { LOG_BROKER_CONFIGS } from './log-broker-configs.ts';
import { SECURITY_BROKER_CONFIGS } from './security-broker-configs.ts';
import { TLS_BROKER_CONFIGS } from './tls-broker-configs.ts';
import { SHARE_BROKER_CONFIGS } from './share-broker-configs.ts';
import { STREAMS_BROKER_CONFIGS } from './streams-broker-configs.ts';
import { MOLDAU_CONFIGS } from './moldau-configs.ts';
import { TOPIC_CONFIGS as TOPIC_ROWS } from './topic-configs.ts';
import { indexByName, type ConfigDefinitions } from '../config-definition.ts';

/** Kafka's broker configs, and Moldau's additions. */
export const BROKER_CONFIG_DEFS: ConfigDefinitions = indexByName(
  GENERAL_BROKER_CONFIGS,
  CONSUMER_BROKER_CONFIGS,
  COORDINATOR_BROKER_CONFIGS,
  LOG_BROKER_CONFIGS,
  SECURITY_BROKER_CONFIGS,
  TLS_BROKER_CONFIGS,
  SHARE_BROKER_CONFIGS,
  STREAMS_BROKER_CONFIGS,
  IGNORED_BROKER_CONFIGS,
  MOLDAU_CONFIGS,
);
export const TOPIC_CONFIG_DEFS: ConfigDefinitions = indexByName(TOPIC_ROWS);
export const CLIENT_METRICS_CONFIG_DEFS: ConfigDefinitions = indexByName(CLIENT_METRICS_ROWS);
export const GROUP_CONFIG_DEFS: ConfigDefinitions = indexByName(GROUP_ROWS);
