// Returns the journal's space to the file system after a long snapshot. Shrinking a table needs an exclusive
// lock, so the journal has two parts. Commits move to the empty part, and then the other one is shrunk.
//
//   long snapshot: mark as bloated -> it ends: switch parts -> vacuum the idle part -> truncate its indexes
//
// Invariants:
// - A commit locks only the part that it writes to.
// - TRUNCATE ignores snapshots, so it runs only once VACUUM has removed every page. No backup loses a row.
// - The state is in PostgreSQL. Any process may run any step, also concurrently.
import type { Database, Queries, Statement } from './database.ts';
import { TOKEN_RANGE } from './journal-schema.ts';

const VACUUM_TIMEOUT_MS = 3_600_000;

const MARK_BLOATED: Statement = {
  name: '',
  text: 'update journal_target set bloated = true where not bloated',
};

/** An empty index has one page. */
const STATE: Statement = {
  name: 'journal_space',
  text: `
    select 1 - part as idle, bloated,
      pg_indexes_size(('journal_' || 1 - part)::regclass) > current_setting('block_size')::int as "hasPages"
    from journal_target`,
};

const SWITCH: Statement = {
  name: '',
  text: 'update journal_target set part = $1, bloated = false where bloated and part <> $1',
};

/**
 * Lets `live_journal` skip the writers without entries, such as all past processes. A commit after this
 * statement's snapshot changes the token, so its writer stays active.
 */
const DEACTIVATE_WRITERS: Statement = {
  name: 'journal_deactivate_writers',
  text: `
    with ended as materialized (
      select w.id, fencing_token(w.id) as turn from active_writers() as w (id)
      where w.id not in (select writer from live_journal)
    ), held as materialized (
      select t.writer, t.turn_range from ended join fencing_tokens t
        on t.writer = ended.id and t.turn_range = ended.turn / ${TOKEN_RANGE} and t.turn = ended.turn
      for update of t skip locked
    )
    update fencing_tokens set active = false where (writer, turn_range) in (select writer, turn_range from held)`,
};

/**
 * Takes the next step, if there is one. Call it periodically while there is no old snapshot.
 * @throws DatabaseError
 */
export async function reclaimJournalSpace(database: Database): Promise<void> {
  await database.query(DEACTIVATE_WRITERS);
  const [state] = await database.query<{ idle: number; bloated: boolean; hasPages: boolean }>(STATE);
  const { idle, bloated, hasPages } = state!;
  if (hasPages) await shrink(database, `journal_${idle}`);
  else if (bloated) await database.query(SWITCH, [idle]);
}

/** Records that `reclaimJournalSpace` has work. */
export async function markJournalBloated(queries: Queries): Promise<void> {
  await queries.query(MARK_BLOATED);
}

async function shrink(database: Database, table: string): Promise<void> {
  // Pooled connections have a short statement timeout.
  const connection = database.ordered();
  const run = (text: string) => connection.query({ name: '', text, limitMs: VACUUM_TIMEOUT_MS });
  try {
    await run(`set statement_timeout = ${VACUUM_TIMEOUT_MS}`);
    await run(`vacuum (truncate, index_cleanup true, skip_locked) ${table}`);
    // Readers of the journal queue behind the lock request, so it gives up soon.
    await run(`
      do $$ begin
        if pg_relation_size('${table}') > 0 then return; end if;
        set local lock_timeout = 50;
        lock table ${table};
        if pg_relation_size('${table}') = 0 then truncate ${table}; end if;
      exception when lock_not_available then null;
      end $$`);
  } finally {
    connection.close();
  }
}
