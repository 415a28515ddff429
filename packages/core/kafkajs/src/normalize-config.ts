// KafkaJS validates few options, so JavaScript applications pass it values that its types do not allow, such
// as the text of an environment variable. This module converts them to what KafkaJS takes them for.

const NUMBERS = new Set([
  'authenticationTimeout',
  'connectionTimeout',
  'heartbeatInterval',
  'maxBytes',
  'maxBytesPerPartition',
  'maxInFlightRequests',
  'maxWaitTimeInMs',
  'metadataMaxAge',
  'minBytes',
  'rebalanceTimeout',
  'requestTimeout',
  'sessionTimeout',
  'timeout',
  'transactionTimeout',
  // The options of `retry`.
  'factor',
  'initialRetryTime',
  'maxRetryTime',
  'multiplier',
  'retries',
]);

const BOOLEANS = new Set([
  'allowAutoTopicCreation',
  'enforceRequestTimeout',
  'idempotent',
  'readUncommitted',
  'validateOnly',
]);

/** Returns a view of the config of a `Kafka`, a producer, a consumer or an admin, or of an admin request. */
export function normalizeConfig<Config extends object>(config: Config): Config {
  // A config can be an instance of a class, whose getters a copy would lack.
  return new Proxy(
    { ...config },
    { get: (_, name) => normalizeValue(String(name), Reflect.get(config, name)) },
  );
}

function normalizeValue(name: string, value: unknown): unknown {
  if (value === undefined) return undefined;
  if (BOOLEANS.has(name)) return Boolean(value);
  if (NUMBERS.has(name) && typeof value === 'string') return value === '' ? undefined : Number(value);
  if (name === 'retry' && typeof value === 'object' && value !== null) return normalizeConfig(value);
  if (name === 'ssl' && typeof value === 'string' && value !== '') return true;
  // An application writes `sasl: isProduction && { ... }`.
  const isUnset = NUMBERS.has(name) ? value === null : (name === 'ssl' || name === 'sasl') && !value;
  return isUnset ? undefined : value;
}
