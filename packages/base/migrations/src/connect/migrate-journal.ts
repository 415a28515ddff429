// Converts the head of a sink's journal of inserts from format 0 to format 1. Neither stores its number.
//
//     format 0    { generation: 2, ... }
//     format 1    { base: "2000000000000000", ... }     the version of offset 0

const OFFSETS_PER_BRANCH = 1_000_000_000_000_000n;

/** An invalid generation gives a base that no sink has, so the sink deletes none of the journal's rows. */
export function migrateJournal<Head extends object>(head: Head & { readonly generation?: unknown }) {
  const { generation, ...rest } = head;
  const isValid = typeof generation === 'number' && Number.isSafeInteger(generation);
  return { ...rest, base: isValid ? String(BigInt(generation) * OFFSETS_PER_BRANCH) : '' };
}
