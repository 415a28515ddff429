// Config resources and their routing.

import type { Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';

/** The protocol value of each resource type. */
const RESOURCE_TYPE_IDS = {
  topic: 2,
  broker: 4,
  'broker-logger': 8,
  'client-metrics': 16,
  group: 32,
} as const;

export type ConfigResourceType = keyof typeof RESOURCE_TYPE_IDS;

/**
 * A resource that has configs. A `broker` with an empty name is the cluster-wide default. A `broker-logger`
 * holds the log levels of a broker.
 */
export interface ConfigResource {
  readonly type: ConfigResourceType;
  /** The name of the resource. For a broker, this is its ID as a string. */
  readonly name: string;
}

export const RESOURCE_TYPES: readonly ConfigResourceType[] = Object.keys(RESOURCE_TYPE_IDS) as ConfigResourceType[];

/** @throws KafkaError INVALID_ARGUMENT */
export function resourceTypeId(type: ConfigResourceType): number {
  const number: number | undefined = RESOURCE_TYPE_IDS[type];
  if (number === undefined) {
    throw clientError(
      'INVALID_ARGUMENT',
      `\`type\` must be one of ${RESOURCE_TYPES.join(', ')}, not ${JSON.stringify(type)}`,
    );
  }
  return number;
}

export function resourceTypeFromId(number: number): ConfigResourceType | undefined {
  return RESOURCE_TYPES.find((type) => RESOURCE_TYPE_IDS[type] === number);
}

/**
 * Routes a request for the configs or loggers of a specific broker to that broker, and all others to any
 * broker.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function resourceTarget({ type, name }: ConfigResource): Target {
  if (type !== 'broker' && type !== 'broker-logger') return 'any';
  if (type === 'broker' && name === '') return 'any';
  const id = Number(name);
  if (!Number.isSafeInteger(id) || id < 0 || name === '') {
    throw clientError(
      'INVALID_ARGUMENT',
      `the name of a ${type} resource must be a broker ID, not ${JSON.stringify(name)}`,
    );
  }
  return id;
}

export function formatResource({ type, name }: ConfigResource): string {
  return `${type} ${name}`;
}
