// Validates the options of an application, and applies their defaults.

import { hours, seconds } from '@moldau/client';
import type { OptionRules } from '@moldau/primitives';
import type { StreamsOptions } from './api/application.ts';
import { checkFunction, checkInteger, checkOptions, invalidArgument } from './arguments.ts';

const DEFAULTS = {
  stateDirectory: '.moldau-state',
  from: 'earliest',
  onFailure: 'stop',
  standbys: 0,
  commitInterval: 100,
  cacheBytes: 32 * 1024 * 1024,
  sessionTimeout: seconds(15),
  compression: 'none',
  maxRecordBytes: 1_000_000,
  maxTimestampLead: hours(1),
} as const satisfies Omit<StreamsOptions, 'id'>;
const RULES: OptionRules<StreamsOptions> = {
  id: true,
  stateDirectory: true,
  from: true,
  onFailure: 'opaque',
  endpoint: true,
  standbys: true,
  commitInterval: 'duration',
  cacheBytes: true,
  sessionTimeout: 'duration',
  replicationFactor: true,
  compression: true,
  maxRecordBytes: true,
  maxTimestampLead: 'duration',
  onEvent: true,
  signal: true,
};
const MINIMUMS = {
  standbys: 0,
  commitInterval: 0,
  cacheBytes: 1,
  sessionTimeout: 1000,
  replicationFactor: 1,
  maxRecordBytes: 1024,
  maxTimestampLead: 0,
} as const;
const MAX_ENDPOINT_LENGTH = 256;

export type Config = StreamsOptions & Required<Pick<StreamsOptions, keyof typeof DEFAULTS>>;

/** @throws StreamsError INVALID_ARGUMENT */
export function resolveConfig(options: StreamsOptions): Config {
  checkOptions('streams()', options, RULES);
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const config = { ...DEFAULTS, ...Object.fromEntries(given) } as Config;
  for (const [name, min] of Object.entries(MINIMUMS)) {
    const value = config[name as keyof typeof MINIMUMS];
    if (name === 'maxTimestampLead' && value === Infinity) continue;
    if (value !== undefined) checkInteger(name, value, min);
  }
  const { from, onFailure, endpoint = '', stateDirectory, onEvent } = config;
  if (from !== 'earliest' && from !== 'latest')
    throw invalidArgument("`from` must be 'earliest' or 'latest'.");
  if (
    onFailure !== 'stop' &&
    onFailure !== 'skip' &&
    (onFailure?.kind !== 'dead-letter' || onFailure.producer)
  )
    throw invalidArgument("`onFailure` must be 'stop', 'skip' or deadLetter(topic) without a `producer`.");
  if (typeof endpoint !== 'string' || endpoint.length > MAX_ENDPOINT_LENGTH)
    throw invalidArgument(`\`endpoint\` must be a string of at most ${MAX_ENDPOINT_LENGTH} characters.`);
  if (typeof stateDirectory !== 'string' || stateDirectory === '')
    throw invalidArgument('`stateDirectory` must be a path.');
  if (onEvent !== undefined) checkFunction('`onEvent`', onEvent);
  return config;
}
