// Converts the states that the PostgreSQL source stores among its offsets from format 0 to format 1.
//
//     state        format 0, which has no number       format 1
//     every page                                       format: 1
//     snapshots    pending[].replaces, .isThrottled    pending[].needsTruncate, .followsMigration
//                  hasStableKeys is optional           hasStableKeys
//     tables       divergences is optional             divergences
//
// The source converts a page whenever it reads it, and stores format 1 when that state next changes. Its
// position has the same format in both.
//
// Invariant: a page keeps its `version`, which the position lists.

type Page = Readonly<Record<string, unknown>>;

const PENDING_FIELDS = new Map([
  ['replaces', 'needsTruncate'],
  ['isThrottled', 'followsMigration'],
]);

/** Leaves malformed fields as they are, because the source reports them. */
export function migrateSourceState(state: string, page: Page): Page {
  const converted = { ...page, format: 1 };
  if (state === 'tables') return { divergences: {}, ...converted };
  if (state !== 'snapshots' || !Array.isArray(page.pending)) return converted;
  return { hasStableKeys: false, ...converted, pending: page.pending.map(renameFields) };
}

function renameFields(table: unknown): unknown {
  if (typeof table !== 'object' || table === null) return table;
  return Object.fromEntries(
    Object.entries(table).map(([name, value]) => [PENDING_FIELDS.get(name) ?? name, value]),
  );
}
