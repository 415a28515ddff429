// Computes the metadata changes for AlterClientQuotas (KIP-546, KIP-612). Each entity succeeds or fails
// atomically, independently of the others. Error codes, messages and the order of checks follow Kafka.
import { isIP } from 'node:net';
import { ErrorCode } from '@moldau/protocol';
import type { MetadataChange } from '../../metadata-image/change.ts';
import {
  isQuotaEntityType,
  quotaEntityKey,
  type QuotaEntity,
  type QuotaEntityType,
} from '../../metadata-image/client-quota-entity.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../../config/outcome.ts';
import { validateQuotaValue } from './quota-limits.ts';

/**
 * The maximum number of quota entities per cluster. Every entity is held in memory and in metadata snapshots.
 */
export const MAX_QUOTA_ENTITIES = 10_000;
const MAX_ENTITY_NAME_LENGTH = 32_767;
const TOO_MANY_ENTITIES = invalid(
  `The cluster has reached its limit of ${MAX_QUOTA_ENTITIES} quota entities. Remove some, or ` +
    'use default quotas.',
);
/**
 * The maximum number of an entry's entity components, and of its operations. An entry is processed in one
 * step, and a meaningful entry has only a few of each.
 */
const MAX_ENTRY_ELEMENTS = 100;

/** One entry of an AlterClientQuotas request. */
export interface QuotaAlteration {
  readonly entity: readonly { readonly entityType: string; readonly entityName: string | null }[];
  readonly ops: readonly { readonly key: string; readonly value: number; readonly remove: boolean }[];
}

interface AlteredQuotas extends Outcome {
  readonly entity: readonly { readonly entityType: string; readonly entityName: string | null }[];
}

interface QuotaProposal {
  readonly changes: readonly MetadataChange[];
  readonly response: readonly AlteredQuotas[];
}

/**
 * Computes the quota changes, to be passed to `MetadataStore.propose`. The response has one result per
 * entity, in request order.
 */
export function alterClientQuotas(
  image: MetadataImage,
  alterations: readonly QuotaAlteration[],
  { validateOnly }: { readonly validateOnly: boolean },
): QuotaProposal {
  const changes: MetadataChange[] = [];
  const results = new Map<string, AlteredQuotas>();
  let entityCount = image.clientQuotas.size;
  for (const { entity, ops } of alterations) {
    if (entity.length > MAX_ENTRY_ELEMENTS || ops.length > MAX_ENTRY_ELEMENTS) {
      const message =
        `The entry has ${entity.length} entity components and ${ops.length} operations; the limit for ` +
        `each is ${MAX_ENTRY_ELEMENTS}.`;
      results.set(`oversized ${results.size}`, { entity, ...invalid(message) });
      continue;
    }
    const names = namesByType(entity);
    const pairs = [...names];
    const components = pairs.map(([entityType, entityName]) => ({ entityType, entityName }));
    const id = JSON.stringify(pairs.sort(([a], [b]) => (a < b ? -1 : 1)));
    const duplicate =
      results.has(id) || (ops.length > 1 && new Set(ops.map(({ key }) => key)).size < ops.length);
    const change = duplicate ? duplicateEntityError(names) : computeQuotaChange(image, names, ops);
    if (isOutcome(change)) {
      results.set(id, { entity: components, ...change });
      continue;
    }
    const isNew = !image.clientQuotas.has(quotaEntityKey(change.entity));
    const hasChanges = Object.keys(change.values).length > 0;
    if (isNew && hasChanges) entityCount += 1;
    if (isNew && entityCount > MAX_QUOTA_ENTITIES) {
      results.set(id, { entity: components, ...TOO_MANY_ENTITIES });
      continue;
    }
    if (hasChanges) changes.push(change);
    results.set(id, { entity: components, ...SUCCESS });
  }
  return { changes: validateOnly ? [] : changes, response: [...results.values()] };
}

/** Maps each entity type to its name. If an entity type is listed twice, the last name wins, as in Kafka. */
function namesByType(entity: QuotaAlteration['entity']): ReadonlyMap<string, string | null> {
  return new Map(entity.map(({ entityType, entityName }) => [entityType, entityName]));
}

function computeQuotaChange(
  image: MetadataImage,
  names: ReadonlyMap<string, string | null>,
  ops: QuotaAlteration['ops'],
): Extract<MetadataChange, { kind: 'client-quotas-changed' }> | Outcome {
  const entity = parseEntity(names);
  if (isOutcome(entity)) return entity;
  const current = image.clientQuotas.get(quotaEntityKey(entity))?.values;
  const values: Record<string, number | null> = {};
  for (const { key, value, remove } of ops) {
    if (remove) {
      if (current?.has(key) === true) values[key] = null;
      continue;
    }
    const error = validateQuotaValue(entity, key, value);
    if (error !== undefined) return invalid(error);
    if (current?.get(key) !== value) values[key] = value;
  }
  return { kind: 'client-quotas-changed', entity, values };
}

function parseEntity(names: ReadonlyMap<string, string | null>): QuotaEntity | Outcome {
  if (names.size === 0) return invalid('Invalid empty client quota entity');
  const entity: Partial<Record<QuotaEntityType, string | null>> = {};
  for (const [type, name] of names) {
    if (!isQuotaEntityType(type)) return invalid(`Unhandled client quota entity type: ${type}`);
    if (name === '') return invalid(`Empty ${type} not supported`);
    if (name !== null && name.length > MAX_ENTITY_NAME_LENGTH)
      return invalid(`The name of a ${type} must not exceed ${MAX_ENTITY_NAME_LENGTH} characters`);
    entity[type] = name;
  }
  const { ip } = entity;
  if (ip === undefined) return entity;
  if (names.size > 1)
    return invalid(
      'Invalid quota entity combination, IP entity should not be combined with User or ClientId',
    );
  // Kafka also resolves host names. Only IP addresses are accepted here, because a DNS result can change at
  // any time.
  if (ip !== null && isIP(ip) === 0) return invalid(`${ip} is not a valid IP or resolvable host.`);
  return entity;
}

function duplicateEntityError(names: ReadonlyMap<string, string | null>): Outcome {
  const text = [...names].map(([type, name]) => `${type}=${name}`).join(', ');
  return invalid(`Ignoring duplicate entity ClientQuotaEntity(entries={${text}})`);
}

function invalid(message: string): Outcome {
  return errorOutcome(ErrorCode.INVALID_REQUEST, message);
}

function isOutcome(change: object): change is Outcome {
  return 'errorCode' in change;
}
