// The tags that Confluent's data contracts attach to the elements of a schema. Rules select fields by tag,
// for example to encrypt them.

/** The attribute of an Avro or JSON Schema element that lists its tags. */
export const TAGS_ATTRIBUTE = 'confluent:tags';

/** Returns `own` followed by the inherited tags that it lacks, or undefined if it lacks none. */
export function mergeTags(own: unknown, inherited: unknown): string[] | undefined {
  const toTags = (value: unknown): string[] =>
    Array.isArray(value) ? value.filter((tag) => typeof tag === 'string') : [];
  const tags = new Set(toTags(own));
  const merged = tags.union(new Set(toTags(inherited)));
  return merged.size === tags.size ? undefined : [...merged];
}
