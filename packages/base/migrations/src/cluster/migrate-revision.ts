// Converts an object under `owner/` of a bucket. Up to schema version 17, its number was in the field
// `generation`. From version 20 on, it is in `revision`.
//
// The broker converts such an object when it reads it. None is rewritten, because the earlier release must
// still own the bucket if the migration of the database does not commit. Pruning soon removes them all.

export function migrateRevision(stored: object): object {
  const { generation: revision, ...rest } = stored as Record<string, unknown>;
  return { ...rest, revision };
}
