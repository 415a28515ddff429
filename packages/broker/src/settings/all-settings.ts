// All config definitions, by resource type.
import { IGNORED_BROKER_CONFIGS } from './definitions/accepted-broker-settings.ts';
import { CLIENT_METRICS_CONFIGS as CLIENT_METRICS_ROWS } from './definitions/client-metrics-settings.ts';
import { GROUP_CONFIGS as GROUP_ROWS } from './definitions/group-settings.ts';
import { GENERAL_BROKER_CONFIGS } from './definitions/honoured-broker-settings.ts';
import { CONSUMER_BROKER_CONFIGS } from './definitions/honoured-consumer-settings.ts';
import { COORDINATOR_BROKER_CONFIGS } from './definitions/honoured-coordinator-settings.ts';
import { LOG_BROKER_CONFIGS } from './definitions/honoured-log-settings.ts';
import { SECURITY_BROKER_CONFIGS } from './definitions/honoured-security-settings.ts';
import { TLS_BROKER_CONFIGS } from './definitions/honoured-tls-settings.ts';
import { SHARE_BROKER_CONFIGS } from './definitions/honoured-share-settings.ts';
import { STREAMS_BROKER_CONFIGS } from './definitions/honoured-streams-settings.ts';
import { MOLDAU_CONFIGS } from './definitions/moldau-settings.ts';
import { TOPIC_CONFIGS as TOPIC_ROWS } from './definitions/topic-settings.ts';
import { indexByName, type ConfigDefinitions } from './setting.ts';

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
