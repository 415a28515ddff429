// The quota config keys and their valid values.
import type { QuotaEntity } from '../../image/client-quota-entity.ts';

/** Bytes per second that a client may produce. */
export const PRODUCER_BYTE_RATE = 'producer_byte_rate';
/** Bytes per second that a client may fetch. */
export const CONSUMER_BYTE_RATE = 'consumer_byte_rate';
/** The percentage of the broker's time that a client's requests may use. */
export const REQUEST_PERCENTAGE = 'request_percentage';
/** Partitions per second that a client may create or delete. */
export const CONTROLLER_MUTATION_RATE = 'controller_mutation_rate';
/** Connections per second that an address may open. */
export const CONNECTION_CREATION_RATE = 'connection_creation_rate';

/** The quotas that apply to users and client IDs. */
export type ClientQuotaKey =
  | typeof PRODUCER_BYTE_RATE
  | typeof CONSUMER_BYTE_RATE
  | typeof REQUEST_PERCENTAGE
  | typeof CONTROLLER_MUTATION_RATE;

type QuotaType = 'INT' | 'LONG' | 'DOUBLE';

const CLIENT_QUOTAS: ReadonlyMap<string, QuotaType> = new Map<string, QuotaType>([
  [PRODUCER_BYTE_RATE, 'LONG'],
  [CONSUMER_BYTE_RATE, 'LONG'],
  [REQUEST_PERCENTAGE, 'DOUBLE'],
  [CONTROLLER_MUTATION_RATE, 'DOUBLE'],
]);
const ADDRESS_QUOTAS: ReadonlyMap<string, QuotaType> = new Map<string, QuotaType>([
  [CONNECTION_CREATION_RATE, 'INT'],
]);

/**
 * The maximum of each Java type. Long.MAX_VALUE is not representable as a double, so the nearest double is
 * accepted, as in Java.
 */
const MAX_VALUE_BY_TYPE: Readonly<Record<QuotaType, number>> = {
  INT: 2 ** 31 - 1,
  LONG: 2 ** 63,
  DOUBLE: Number.MAX_VALUE,
};
/** The tolerance for treating a double as an integer. */
const INTEGER_TOLERANCE = 1e-6;

/** Returns the error message if the quota is invalid for the entity, else undefined. */
export function validateQuotaValue(entity: QuotaEntity, key: string, value: number): string | undefined {
  const type = (entity.ip === undefined ? CLIENT_QUOTAS : ADDRESS_QUOTAS).get(key);
  if (type === undefined) return `Invalid configuration key ${key}`;
  if (value <= 0) return `Quota ${key} must be greater than 0`;
  if (Number.isNaN(value)) return `Quota ${key} must be a number`;
  if (value > MAX_VALUE_BY_TYPE[type])
    return `Proposed value for ${key} is too large for ${type === 'INT' ? 'an' : 'a'} ${type}.`;
  if (type !== 'DOUBLE' && value % 1 > INTEGER_TOLERANCE) return `${key} cannot be a fractional value.`;
  return undefined;
}
