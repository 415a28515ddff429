// The `admin.quotas` API: DescribeClientQuotas and AlterClientQuotas (KIP-546, Kafka 2.6).

import { ErrorCode } from '@moldau/protocol';
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
  newAlterClientQuotasRequest,
} from '@moldau/protocol/messages/alter-client-quotas';
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
  newDescribeClientQuotasRequest,
  type ComponentData,
} from '@moldau/protocol/messages/describe-client-quotas';
import { clientError } from '../errors/kafka-error.ts';
import { executeBatch, executeOne } from './core/executor.ts';
import type { CallOptions } from './core/call-options.ts';
import type { AdminContext } from './core/admin-context.ts';
import { oneOrMany, type OneOrMany } from './core/results.ts';

/**
 * The entity that a quota applies to: a user, a client ID, a user together with a client ID, or an IP
 * address. A null field selects the default entity of that type, such as the default user.
 */
export interface QuotaEntity {
  readonly user?: string | null;
  readonly 'client-id'?: string | null;
  readonly ip?: string | null;
}

/**
 * Quota values by name: `producer_byte_rate` and `consumer_byte_rate` (bytes per second),
 * `request_percentage`, `controller_mutation_rate` and `connection_creation_rate`.
 */
type QuotaValues = Readonly<Record<string, number>>;

interface QuotaFilter {
  /**
   * The user to match: a name, null for the default user, or `{ any: true }` for every user. `client-id` and
   * `ip` work the same way.
   *
   * By default, a field that the filter omits matches anything. With `strict`, an entity matches only if it
   * also lacks that field.
   */
  readonly user?: string | null | { readonly any: true };
  readonly 'client-id'?: string | null | { readonly any: true };
  readonly ip?: string | null | { readonly any: true };
  readonly strict?: boolean;
}

interface QuotaChange {
  readonly entity: QuotaEntity;
  readonly set?: QuotaValues;
  readonly remove?: readonly string[];
}

export interface QuotasAdmin {
  /** Returns the quotas of all entities that match the filter. */
  describe(
    filter?: QuotaFilter,
    options?: CallOptions,
  ): Promise<readonly { readonly entity: QuotaEntity; readonly values: QuotaValues }[]>;
  /**
   * Sets or removes quotas.
   *
   * Per-entity errors: INVALID_REQUEST, CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly alter: OneOrMany<
    QuotaChange,
    void,
    CallOptions & { readonly validateOnly?: boolean },
    QuotaEntity
  >;
}

const ENTITY_TYPES = ['user', 'client-id', 'ip'] as const;
const EXACT = 0;
const DEFAULT = 1;
const ANY = 2;
const describeApi = { request: describeClientQuotasRequest, response: describeClientQuotasResponse };
const alterApi = { request: alterClientQuotasRequest, response: alterClientQuotasResponse };

export function quotasAdmin(context: AdminContext): QuotasAdmin {
  return {
    describe: (filter = {}, options = {}) =>
      executeOne(
        context,
        'describing quotas',
        'any',
        async (target, requestOptions) => {
          const components = ENTITY_TYPES.flatMap((entityType): ComponentData[] => {
            const match = filter[entityType];
            if (match === undefined) return [];
            if (match === null) return [{ entityType, matchType: DEFAULT, match: null }];
            return typeof match === 'string'
              ? [{ entityType, matchType: EXACT, match }]
              : [{ entityType, matchType: ANY, match: null }];
          });
          const message = newDescribeClientQuotasRequest({ components, strict: filter.strict ?? false });
          const response = (await context.request(target, describeApi, message, requestOptions)).message;
          if (response.errorCode !== 0)
            return { errorCode: response.errorCode, message: response.errorMessage };
          return {
            value: (response.entries ?? []).map(({ entity, values }) => ({
              entity: Object.fromEntries(
                entity.map(({ entityType, entityName }) => [entityType, entityName]),
              ) as QuotaEntity,
              values: Object.fromEntries(values.map(({ key, value }) => [key, value])),
            })),
          };
        },
        options,
      ),
    alter: alterQuotas(context),
  };
}

function alterQuotas(context: AdminContext): QuotasAdmin['alter'] {
  return oneOrMany(async (changes, options = {}) => {
    const entries = changes.map(({ entity, set, remove }) => {
      const parts = ENTITY_TYPES.flatMap((entityType) => {
        const entityName = entity[entityType];
        return entityName === undefined ? [] : [{ entityType, entityName }];
      });
      if (parts.length === 0)
        throw clientError('INVALID_ARGUMENT', '`entity` must specify a user, client-id or ip');
      const ops = [
        ...Object.entries(set ?? {}).map(([key, value]) => ({ key, value, remove: false })),
        ...(remove ?? []).map((key) => ({ key, value: 0, remove: true })),
      ];
      if (ops.length === 0)
        throw clientError('INVALID_ARGUMENT', 'the change must set or remove at least one quota');
      return { input: entity, entity: parts, ops };
    });
    const results = await executeBatch<(typeof entries)[number], void>(
      context,
      {
        description: 'altering quotas',
        items: entries,
        route: (batch) => Promise.resolve(batch.map(() => ({ target: 'controller' as const }))),
        send: async (target, batch, requestOptions) => {
          const message = newAlterClientQuotasRequest({
            entries: batch.map(({ entity, ops }) => ({ entity, ops })),
            validateOnly: options.validateOnly ?? false,
          });
          const response = await context.request(target, alterApi, message, requestOptions);
          // Kafka may return the entries in any order.
          const key = (parts: readonly { entityType: string; entityName: string | null }[]): string =>
            ENTITY_TYPES.map((wantedType) =>
              JSON.stringify(parts.find(({ entityType }) => entityType === wantedType)?.entityName),
            ).join();
          const found = new Map(response.message.entries.map((entry) => [key(entry.entity), entry]));
          return batch.map(({ entity }) => {
            const entry = found.get(key(entity));
            if (entry?.errorCode === 0) return { value: undefined };
            const errorCode = entry?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return { errorCode, message: appendValidQuotas(entry?.errorMessage ?? null, entity) };
          });
        },
      },
      options,
    );
    return results.mapItems(({ input }) => input);
  });
}

/** If `message` is Kafka's error for an unknown quota name, appends the valid names. */
function appendValidQuotas(
  message: string | null,
  entity: readonly { readonly entityType: string }[],
): string | null {
  if (message === null || !message.startsWith('Invalid configuration key ')) return message;
  return entity.some(({ entityType }) => entityType === 'ip')
    ? `${message}. The only quota for an IP address is connection_creation_rate.`
    : `${message}. The quotas for users and client IDs are producer_byte_rate, consumer_byte_rate, ` +
        'request_percentage and controller_mutation_rate.';
}
