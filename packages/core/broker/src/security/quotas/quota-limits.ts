// Resolves the quota that applies to a client, and which clients share it. The most specific quota wins, in
// Kafka's order:
//   quota defined for                     shared by connections with the same
//   1. user and client ID                 user and client ID
//   2. user and default client ID         user and client ID
//   3. user                               user
//   4. default user and client ID         user and client ID
//   5. default user, default client ID    user and client ID
//   6. default user                       user
//   7. client ID                          client ID
//   8. default client ID                  client ID
//
// For a connection without a client ID, only rows 3 and 6 apply. No row applies to a broker, or to its
// internal clients, such as the scheduler.
import { normalizeAddress } from '@moldau/protocol/acls';
import type { QuotaEntity } from '../../metadata-image/client-quota-entity.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { BROKER_PRINCIPAL } from '../acls/access-control.ts';

/** Bytes per second that a client may produce. */
export const PRODUCER_BYTE_RATE = 'producer_byte_rate';
/** Bytes per second that a client may fetch. */
export const CONSUMER_BYTE_RATE = 'consumer_byte_rate';
/** The percentage of the broker's time that a client's requests may use. */
export const REQUEST_PERCENTAGE = 'request_percentage';
/** Partitions per second that a client may create or delete. */
export const CONTROLLER_MUTATION_RATE = 'controller_mutation_rate';
/** Connections per second that may be opened from one IP address. */
const CONNECTION_CREATION_RATE = 'connection_creation_rate';

/** The quotas that apply to users and client IDs. */
export type ClientQuotaKey =
  | typeof PRODUCER_BYTE_RATE
  | typeof CONSUMER_BYTE_RATE
  | typeof REQUEST_PERCENTAGE
  | typeof CONTROLLER_MUTATION_RATE;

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
 * The maximum value of each Java numeric type. Long.MAX_VALUE is not representable as a double, so the
 * nearest double is used as the maximum, as in Java.
 */
const MAX_VALUE_BY_TYPE: Readonly<Record<QuotaType, number>> = {
  INT: 2 ** 31 - 1,
  LONG: 2 ** 63,
  DOUBLE: Number.MAX_VALUE,
};
/** The tolerance for treating a double as an integer. */
const INTEGER_TOLERANCE = 1e-6;

/** The attributes of a client that quotas depend on. */
export interface QuotaClient {
  /** The name of the authenticated user. */
  readonly principal: string;
  readonly clientId: string;
}

export interface ResolvedLimit {
  readonly limit: number;
  /** A key that is equal for all clients that share the limit. */
  readonly sharingKey: string;
}

export class QuotaLimits {
  readonly #keys = new Map<string, KeyLimits>();
  /**
   * The connection rate limits, in connections per second, by address. The key null stands for the default
   * entity.
   */
  readonly #addresses = new Map<string | null, number>();

  constructor(quotas: MetadataImage['clientQuotas']) {
    for (const { entity, values } of quotas.values()) {
      for (const [key, limit] of values) {
        if (entity.ip === undefined) {
          if (!this.#keys.has(key)) this.#keys.set(key, new KeyLimits());
          this.#keys.get(key)!.set(entity, limit);
        } else if (key === CONNECTION_CREATION_RATE)
          this.#addresses.set(entity.ip === null ? null : normalizeAddress(entity.ip), limit);
      }
    }
  }

  /** Returns the limit that applies to the client, or undefined if there is none. */
  find(key: ClientQuotaKey, client: QuotaClient): ResolvedLimit | undefined {
    return client.principal === BROKER_PRINCIPAL ? undefined : this.#keys.get(key)?.find(client);
  }

  /** Returns the address's limit in connections per second, or undefined if there is none. */
  connectionRate(address: string): number | undefined {
    return this.#addresses.get(normalizeAddress(address)) ?? this.#addresses.get(null);
  }
}

type QuotaType = 'INT' | 'LONG' | 'DOUBLE';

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

interface UserLimits {
  userLimit: number | undefined;
  /** The user's limits by client ID. The key null stands for the default client ID. */
  readonly clients: Map<string | null, number>;
}

/** All limits for one quota key. */
class KeyLimits {
  /** The limits by user name. The key null stands for the default user. */
  readonly users = new Map<string | null, UserLimits>();
  readonly clients = new Map<string | null, number>();

  set({ user, 'client-id': clientId }: QuotaEntity, limit: number): void {
    if (user === undefined) {
      if (clientId !== undefined) this.clients.set(clientId, limit);
      return;
    }
    let limits = this.users.get(user);
    if (limits === undefined) this.users.set(user, (limits = { userLimit: undefined, clients: new Map() }));
    if (clientId === undefined) limits.userLimit = limit;
    else limits.clients.set(clientId, limit);
  }

  find({ principal, clientId }: QuotaClient): ResolvedLimit | undefined {
    const userLimits = this.users.get(principal);
    const defaultUserLimits = this.users.get(null);
    if (clientId === '') {
      const limit = userLimits?.userLimit ?? defaultUserLimits?.userLimit;
      return limit === undefined ? undefined : { limit, sharingKey: userSharingKey(principal) };
    }
    const clientLimit = (limits: UserLimits | undefined) =>
      limits?.clients.get(clientId) ?? limits?.clients.get(null);
    const userClientLimit = clientLimit(userLimits);
    if (userClientLimit !== undefined)
      return { limit: userClientLimit, sharingKey: userClientSharingKey(principal, clientId) };
    if (userLimits?.userLimit !== undefined)
      return { limit: userLimits.userLimit, sharingKey: userSharingKey(principal) };
    const defaultUserClientLimit = clientLimit(defaultUserLimits);
    if (defaultUserClientLimit !== undefined)
      return { limit: defaultUserClientLimit, sharingKey: userClientSharingKey(principal, clientId) };
    if (defaultUserLimits?.userLimit !== undefined)
      return { limit: defaultUserLimits.userLimit, sharingKey: userSharingKey(principal) };
    const limit = this.clients.get(clientId) ?? this.clients.get(null);
    return limit === undefined ? undefined : { limit, sharingKey: `c${clientId}` };
  }
}

function userSharingKey(principal: string): string {
  return `u${principal}`;
}

/** Builds the sharing key for a user and client ID. The length prefix makes the key unambiguous. */
function userClientSharingKey(principal: string, clientId: string): string {
  return `b${principal.length}:${principal}${clientId}`;
}
