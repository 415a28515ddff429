// Steps for broker and logger configs. Every change is reverted, because other tests use the same Kafka.
import type { RunState, Step } from '../step.ts';
import {
  APPEND,
  BROKER,
  changeConfig,
  DELETE,
  describeConfigs,
  replaceConfigs,
  resourceNamed,
  SUBTRACT,
  TOPIC,
} from './requests.ts';

const BROKER_LOGGER = 8;

const broker = (m: RunState) => ({ resourceType: BROKER, resourceName: String(m.brokerId) });
const allBrokers = resourceNamed(BROKER, '');
const logger = (m: RunState) => ({ resourceType: BROKER_LOGGER, resourceName: String(m.brokerId) });

/** Slightly above the default, so that setting it briefly is harmless. */
const LARGER = '1048589';
const NAMES = ['message.max.bytes', 'log.retention.ms', 'ssl.key.password', 'background.threads'];

export const brokerConfigs: Step[] = [
  describeConfigs('one broker, some', broker, NAMES),
  changeConfig('one broker', broker, 'message.max.bytes', LARGER),
  changeConfig('all brokers', allBrokers, 'message.max.bytes', '1048590'),
  describeConfigs('one broker, changed twice', broker, NAMES),
  describeConfigs('all brokers', allBrokers, ['message.max.bytes', 'log.retention.ms']),
  changeConfig('one broker, reverted', broker, 'message.max.bytes', null, DELETE),
  describeConfigs('one broker, changed for all', broker, ['message.max.bytes']),
  changeConfig('all brokers, reverted', allBrokers, 'message.max.bytes', null, DELETE),
  describeConfigs('all brokers, nothing', allBrokers, ['message.max.bytes']),
  changeConfig('read-only', broker, 'log.dirs', '/elsewhere'),
  changeConfig('read-only, all brokers', allBrokers, 'node.id', '5'),
  changeConfig('per-broker config set for all brokers', allBrokers, 'ssl.keystore.location', '/x'),
  changeConfig('invalid broker value', broker, 'message.max.bytes', 'x'),
  changeConfig('broker value out of range', broker, 'message.max.bytes', '-5'),
  changeConfig('append to a non-list broker config', broker, 'message.max.bytes', '1', APPEND),
  changeConfig('append to an unknown broker config', broker, 'no.such.setting', '1', APPEND),
  describeConfigs('another broker', resourceNamed(BROKER, '99'), null),
  describeConfigs('non-numeric broker ID', resourceNamed(BROKER, 'x'), null),
  changeConfig('logger', logger, 'root', 'WARN'),
  describeConfigs('logger', logger, ['root', 'no.such']),
  describeConfigs('logger of another broker', resourceNamed(BROKER_LOGGER, '99'), null),
  describeConfigs('logger of no broker', resourceNamed(BROKER_LOGGER, ''), null),
  describeConfigs('logger with a non-numeric broker ID', resourceNamed(BROKER_LOGGER, 'x'), null),
  changeConfig('logger, unknown level', logger, 'root', 'LOUD'),
  changeConfig('logger, lower case', logger, 'root', 'warn'),
  changeConfig('logger, unknown', logger, 'no.such', 'WARN'),
  changeConfig('logger, removed', logger, 'root', null, DELETE),
  changeConfig('logger, append', logger, 'root', 'WARN', APPEND),
  changeConfig('logger, subtract', logger, 'root', 'WARN', SUBTRACT),
  changeConfig('logger, null', logger, 'root', null),
  changeConfig('logger of another broker', resourceNamed(BROKER_LOGGER, '99'), 'root', 'WARN'),
  changeConfig('logger with a non-numeric broker ID', resourceNamed(BROKER_LOGGER, 'x'), 'root', 'WARN'),
  replaceConfigs('logger', logger, { root: 'WARN' }),
  replaceConfigs('unknown topic', resourceNamed(TOPIC, 'no-such'), { 'retention.ms': '1' }),
];
