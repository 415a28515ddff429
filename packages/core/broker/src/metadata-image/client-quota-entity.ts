// Client quota entities: a user, a client id, both together, or an IP address. A null name is the default
// entity, which applies to every entity of that type without its own quota.
//
// Invariant: an entity's key does not depend on the order of its types.

export type QuotaEntityType = 'user' | 'client-id' | 'ip';

/** Maps each entity type to a name, or to null for the default. Unused types are absent. */
export type QuotaEntity = Readonly<Partial<Record<QuotaEntityType, string | null>>>;

const QUOTA_ENTITY_TYPES: readonly QuotaEntityType[] = ['user', 'client-id', 'ip'];

export function isQuotaEntityType(type: string): type is QuotaEntityType {
  return (QUOTA_ENTITY_TYPES as readonly string[]).includes(type);
}

/** Returns a string that uniquely identifies the entity. */
export function quotaEntityKey(entity: QuotaEntity): string {
  // A name is a string or null, so 0 can stand for an absent type.
  return JSON.stringify(QUOTA_ENTITY_TYPES.map((type) => (entity[type] === undefined ? 0 : entity[type])));
}
