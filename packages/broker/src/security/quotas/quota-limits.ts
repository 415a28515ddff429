// Resolves the quota that applies to a client, and which clients share it. The most specific quota wins, in
// Kafka's order:
//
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
// Only user quotas apply to a connection without a client ID.
import { isIPv4 } from 'node:net';
import type { QuotaEntity } from '../../image/client-quota-entity.ts';
import type { MetadataImage } from '../../image/image.ts';
import {
  CONNECTION_CREATION_RATE,
  CONSUMER_BYTE_RATE,
  CONTROLLER_MUTATION_RATE,
  PRODUCER_BYTE_RATE,
  REQUEST_PERCENTAGE,
  type ClientQuotaKey,
} from './quota-keys.ts';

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

interface UserLimits {
  userLimit: number | undefined;
  /** Keyed by client ID. null is the default client ID. */
  readonly clients: Map<string | null, number>;
}

/** All limits for one quota key. */
class KeyLimits {
  /** Keyed by user. null is the default user. */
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
    const specific = clientLimit(userLimits);
    if (specific !== undefined) return { limit: specific, sharingKey: userClientSharingKey(principal, clientId) };
    if (userLimits?.userLimit !== undefined) return { limit: userLimits.userLimit, sharingKey: userSharingKey(principal) };
    const general = clientLimit(defaultUserLimits);
    if (general !== undefined) return { limit: general, sharingKey: userClientSharingKey(principal, clientId) };
    if (defaultUserLimits?.userLimit !== undefined) return { limit: defaultUserLimits.userLimit, sharingKey: userSharingKey(principal) };
    const limit = this.clients.get(clientId) ?? this.clients.get(null);
    return limit === undefined ? undefined : { limit, sharingKey: `c${clientId}` };
  }
}

function userSharingKey(principal: string): string {
  return `u${principal}`;
}

/** The length prefix makes the key unambiguous. */
function userClientSharingKey(principal: string, clientId: string): string {
  return `b${principal.length}:${principal}${clientId}`;
}

export class QuotaLimits {
  readonly #keys: Readonly<Record<ClientQuotaKey, KeyLimits | undefined>>;
  /** Connections per second, keyed by address. null is the default. */
  readonly #addresses = new Map<string | null, number>();

  constructor(quotas: MetadataImage['clientQuotas']) {
    const buildKeyLimits = (key: ClientQuotaKey): KeyLimits | undefined => {
      let limits: KeyLimits | undefined;
      for (const { entity, values } of quotas.values()) {
        const limit = values.get(key);
        if (limit !== undefined) (limits ??= new KeyLimits()).set(entity, limit);
      }
      return limits;
    };
    this.#keys = {
      [PRODUCER_BYTE_RATE]: buildKeyLimits(PRODUCER_BYTE_RATE),
      [CONSUMER_BYTE_RATE]: buildKeyLimits(CONSUMER_BYTE_RATE),
      [REQUEST_PERCENTAGE]: buildKeyLimits(REQUEST_PERCENTAGE),
      [CONTROLLER_MUTATION_RATE]: buildKeyLimits(CONTROLLER_MUTATION_RATE),
    };
    for (const { entity, values } of quotas.values()) {
      const limit = values.get(CONNECTION_CREATION_RATE);
      if (entity.ip !== undefined && limit !== undefined) this.#addresses.set(entity.ip, limit);
    }
  }

  /** Returns the limit that applies to the client, or undefined if there is none. */
  find(key: ClientQuotaKey, client: QuotaClient): ResolvedLimit | undefined {
    return this.#keys[key]?.find(client);
  }

  /** Returns the address's limit in connections per second, or undefined if there is none. */
  connectionRate(address: string): number | undefined {
    return this.#addresses.get(normalizeAddress(address)) ?? this.#addresses.get(null);
  }
}

const MAPPED_PREFIX = '::ffff:';

/** Converts an IPv4-mapped IPv6 address to IPv4. */
export function normalizeAddress(address: string): string {
  const rest = address.slice(MAPPED_PREFIX.length);
  return address.startsWith(MAPPED_PREFIX) && isIPv4(rest) ? rest : address;
}
