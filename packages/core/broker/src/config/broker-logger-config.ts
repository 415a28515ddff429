// The broker's log level as a config resource (KIP-412). There is one logger, `root`, whose level can be
// described and changed at run time. The level is not persisted across restarts. All brokers in a process
// share the logger.
import { ErrorCode } from '@moldau/protocol';
import {
  type AlterConfigsResource,
  AlterOperation,
  ConfigSource,
  type DescribedConfig,
  validateChangeStructure,
} from './config-resource.ts';
import { errorOutcome, type Outcome } from './outcome.ts';

const ROOT = 'root';
/** Kafka's level names. The logger uses the same names in lower case. */
const LEVELS = ['DEBUG', 'ERROR', 'FATAL', 'INFO', 'TRACE', 'WARN'];

/**
 * Describes the root logger of broker `brokerId`. Returns an error if `resourceName` is not that broker's ID.
 * @param level the logger's current level, in lower case
 */
export function describeBrokerLogger(
  resourceName: string,
  brokerId: number,
  level: string,
): readonly DescribedConfig[] | Outcome {
  const error =
    resourceName === ''
      ? 'Broker id must not be empty'
      : !/^[+-]?\d+$/.test(resourceName)
        ? `Broker id must be an integer, but it is: ${resourceName}`
        : Number(resourceName) !== brokerId
          ? `Unexpected broker id, expected ${brokerId} but received ${resourceName}`
          : undefined;
  if (error !== undefined) return errorOutcome(ErrorCode.INVALID_REQUEST, error);
  const upper = level.toUpperCase();
  return [
    {
      name: ROOT,
      value: LEVELS.includes(upper) ? upper : 'OFF',
      readOnly: false,
      configSource: ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG,
      isSensitive: false,
      synonyms: [],
      configType: 0,
      documentation: '',
    },
  ];
}

/**
 * Returns the requested level in lower case, or an error. The level is undefined if the request has no
 * configs.
 */
export function parseLogLevelChange(
  { resourceName, configs }: AlterConfigsResource,
  brokerId: number,
): { readonly level: string | undefined } | Outcome {
  const malformed = validateLoggerRequest(resourceName, configs, brokerId);
  if (malformed !== undefined) return errorOutcome(ErrorCode.INVALID_REQUEST, malformed);
  let level: string | undefined;
  for (const { name, value, configOperation } of configs) {
    if (configOperation === AlterOperation.APPEND || configOperation === AlterOperation.SUBTRACT) {
      const verb = configOperation === AlterOperation.APPEND ? 'APPEND' : 'SUBTRACT';
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        `${verb} operation is not allowed for the BROKER_LOGGER resource`,
      );
    }
    if (name !== ROOT) return errorOutcome(ErrorCode.INVALID_CONFIG, `Logger ${name} does not exist!`);
    if (configOperation === AlterOperation.DELETE) {
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        'Removing the log level of the root logger is not allowed',
      );
    }
    if (value === null || !LEVELS.includes(value)) {
      return errorOutcome(
        ErrorCode.INVALID_CONFIG,
        `Cannot set the log level of ${name} to ${value} as it is not a supported log level. Valid log levels are ${LEVELS.join(', ')}`,
      );
    }
    level = value.toLowerCase();
  }
  return { level };
}

function validateLoggerRequest(
  resourceName: string,
  configs: AlterConfigsResource['configs'],
  brokerId: number,
): string | undefined {
  const malformed = validateChangeStructure(configs);
  if (malformed !== undefined) return malformed;
  if (!/^[+-]?\d+$/.test(resourceName)) return `Node id must be an integer, but it is: ${resourceName}`;
  return Number(resourceName) === brokerId
    ? undefined
    : `Unexpected node id. Expected ${brokerId}, but received ${resourceName}`;
}
