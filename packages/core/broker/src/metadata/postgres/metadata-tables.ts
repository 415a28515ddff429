// The SQL for the metadata tables, which form an append-only chain:
//
//   metadata_snapshot        changes                                          metadata (one row)
//   [version 40] <----- [41..43 | id b, after a] <----- [44 | id c, after b] <----- version 44, id c
//
// The row in `metadata` is the head of the chain. An append is a compare-and-swap: it specifies the head that
// it expects, and does nothing if the head has moved. All processes therefore share one history, and every
// change was validated against all earlier ones.
//
// The `partitions` table holds each partition's leader epoch next to its offsets, so that a commit from a
// stale leader can be rejected.
//
// Invariants:
// - One statement moves the head, inserts the changes and updates the partitions' leader epochs.
// - Rows are always locked in this table order: `metadata`, `writers`, `partitions`. Within a table, they are
//   locked by ascending ID.
// - A partition row has the same leader epoch as the metadata image.
// - Deleting a partition raises its leader epoch, which fences its last leader.
import { InternalLimit } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import type { Queries, Statement } from '../../storage/postgres/database.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';

export interface PartitionRows {
  readonly added: readonly PartitionRow[];
  readonly raised: readonly PartitionRow[];
  readonly deleted: readonly PartitionRow[];
}

/** A position in the chain. */
export interface ChainPosition {
  readonly version: number;
  readonly id: string;
}

/** The total size of the changes since the last snapshot, and the size of that snapshot, in characters. */
export interface MetadataSizes {
  readonly changeSize: number;
  readonly snapshotSize: number;
}

export interface StoredChanges extends ChainPosition {
  readonly previousId: string;
  /** A JSON array of changes. */
  readonly changes: string;
}

export interface ChangesPage {
  /** The head of the chain. It can be later than the last entry of `changes`. */
  readonly end: ChainPosition;
  readonly sizes: MetadataSizes;
  /** The changes after the requested version, in order. At most `PAGE_ROWS` rows are returned. */
  readonly changes: readonly StoredChanges[];
}

/** The NOTIFY channel for changes. Delivery is best effort. */
export const NOTIFY_CHANNEL = 'moldau_metadata';

/** Maximum number of change rows per query. */
const PAGE_ROWS = new InternalLimit('cluster.metadata-rows', 50);

/** $1 the last known version, $2 PAGE_ROWS. */
const FOLLOW: Statement = {
  name: 'metadata_follow',
  text: `
    select m.version as "endVersion", m.change_id as "endId", m.change_size as "changeSize", m.snapshot_size as "snapshotSize",
      c.version, c.change_id as id, c.previous_id as "previousId", c.changes
    from metadata m left join lateral (
      select version, change_id, previous_id, changes from changes where version > $1 order by version limit $2::int
    ) c on true
    order by c.version`,
};

const APPEND: Statement = {
  name: 'metadata_append',
  text: `
    with moved as (
      update metadata set version = $3, change_id = $4, change_size = change_size + length($5::text)
      where version = $1 and change_id = $2
      returning change_size, snapshot_size
    ), noted as (
      insert into changes (version, change_id, previous_id, changes) select $3, $4, $2, $5 from moved
    ), added as (
      insert into partitions (topic_id, partition, leader_epoch)
      select a.topic_id, a.partition, a.epoch
      from moved, unnest($6::text[], $7::integer[], $8::integer[]) as a (topic_id, partition, epoch)
    ), writing as materialized (
      -- Lock the writers first. The trigger that fences them would otherwise take these locks last.
      select id from writers
      where exists (select from moved) and id in (
        select p.writer from unnest($9::text[], $10::integer[]) as f (topic_id, partition) join partitions p using (topic_id, partition))
      order by id
      for no key update
    ), fenced as (
      select p.id, f.epoch, f.deleted
      from unnest($9::text[], $10::integer[], $11::integer[], $12::boolean[]) as f (topic_id, partition, epoch, deleted)
        join partitions p on p.topic_id = f.topic_id and p.partition = f.partition
      where exists (select from moved) and (select count(*) from writing) >= 0
      order by p.id
      for no key update of p
    ), raised as (
      update partitions p set leader_epoch = f.epoch, deleted = f.deleted from fenced f where p.id = f.id
    )
    select change_size as "changeSize", snapshot_size as "snapshotSize", pg_notify('${NOTIFY_CHANNEL}', '') from moved`,
};

const READ_SNAPSHOT: Statement = {
  name: '',
  text: 'select version, change_id as id, image from metadata_snapshot',
};

/**
 * Stores a snapshot, and deletes the changes that the previous snapshot covers. Later changes are kept, so
 * that a process that lags slightly need not read the whole snapshot.
 */
const WRITE_SNAPSHOT: Statement = {
  name: '',
  text: `
    with replaced as (
      delete from changes where version <= (select version from metadata_snapshot where version < $1)
    ), written as (
      insert into metadata_snapshot (version, change_id, image) values ($1, $2, $3)
      on conflict (only_row) do update
      set version = excluded.version, change_id = excluded.change_id, image = excluded.image
      where metadata_snapshot.version < excluded.version
      returning version
    )
    update metadata set snapshot_size = length($3),
      change_size = (select coalesce(sum(length(changes)), 0) from changes where version > $1)
    where exists (select from written)`,
};

/**
 * Checks whether a position is in the chain. A position older than the retained changes cannot be checked,
 * and is assumed to be in the chain.
 */
const FIND: Statement = {
  name: '',
  text: `select coalesce(
      (select change_id = $2 from changes where version = $1),
      (select version = $1 and change_id = $2 from metadata where version <= $1),
      (select min(version) > $1 from changes), false) as found`,
};

/**
 * An update that changes nothing, used to wait for replication. Once a synchronous standby has committed it,
 * the standby also has all earlier commits.
 */
const CONFIRM: Statement = { name: 'metadata_confirm', text: 'update metadata set version = version' };

/** Reads the head of the chain and the changes after version `from`. */
export async function readChanges(queries: Queries, from: number): Promise<ChangesPage> {
  const rows = await queries.query<
    { endVersion: number; endId: string } & MetadataSizes & (StoredChanges | { version: null })
  >(FOLLOW, [from, PAGE_ROWS.value]);
  const [first] = rows;
  if (first === undefined) throw new Error('the metadata table is empty');
  return {
    end: { version: first.endVersion, id: first.endId },
    sizes: first,
    changes: rows.filter((row) => row.version !== null),
  };
}

/**
 * Appends `changes` to the chain and moves its head from `from` to `to`. Returns the new sizes. Returns
 * undefined and changes nothing if `from` is no longer the head.
 */
export async function append(
  queries: Queries,
  from: ChainPosition,
  to: ChainPosition,
  changes: string,
  { added, raised, deleted }: PartitionRows,
  limitMs: number,
): Promise<MetadataSizes | undefined> {
  const fenced = [...raised, ...deleted];
  const [sizes] = await queries.query<MetadataSizes>({ ...APPEND, limitMs }, [
    from.version,
    from.id,
    to.version,
    to.id,
    changes,
    ...toColumns(added),
    ...toColumns(fenced),
    fenced.map((_, index) => index >= raised.length),
  ]);
  return sizes;
}

interface PartitionRow {
  readonly topicId: string;
  readonly partition: number;
  readonly epoch: number;
}

/**
 * Returns the rows to add, the rows whose leader epoch is raised and the rows to mark as deleted.
 * @param topics the names of the topics that differ between `before` and `next`
 */
export function diffPartitionRows(
  before: MetadataImage,
  next: MetadataImage,
  topics: Iterable<string>,
): PartitionRows {
  const rows = { added: [] as PartitionRow[], raised: [] as PartitionRow[], deleted: [] as PartitionRow[] };
  for (const name of topics) {
    const oldTopics = listStoredEpochs(before, name);
    const newTopics = listStoredEpochs(next, name);
    for (const [topicId, epochs] of oldTopics) {
      if (newTopics.has(topicId)) continue;
      for (const [partition, epoch] of epochs.entries())
        rows.deleted.push({ topicId, partition, epoch: Math.min(epoch + 1, MAX_INT32) });
    }
    for (const [topicId, epochs] of newTopics) {
      for (const [partition, epoch] of epochs.entries()) {
        const oldEpoch = oldTopics.get(topicId)?.[partition];
        if (epoch !== oldEpoch)
          rows[oldEpoch === undefined ? 'added' : 'raised'].push({ topicId, partition, epoch });
      }
    }
  }
  return rows;
}

/** Returns the leader epochs by topic id. The rows of a deleted topic stay until it is purged. */
function listStoredEpochs(image: MetadataImage, name: string): Map<string, readonly number[]> {
  const epochs = new Map(image.deletedTopics.get(name)?.map(({ id, leaderEpochs }) => [id, leaderEpochs]));
  const live = image.topics.get(name);
  if (live !== undefined)
    epochs.set(
      live.id,
      live.partitions.map(({ leaderEpoch }) => leaderEpoch),
    );
  return epochs;
}

export const CHAIN_START: ChainPosition = { version: 0, id: '' };

function toColumns(rows: readonly PartitionRow[]): [string[], number[], number[]] {
  return [
    rows.map(({ topicId }) => topicId),
    rows.map(({ partition }) => partition),
    rows.map(({ epoch }) => epoch),
  ];
}

/**
 * Returns true if the position is part of the chain. A position older than the retained changes cannot be
 * checked, and is assumed to be part of it.
 */
export async function containsPosition(queries: Queries, { version, id }: ChainPosition): Promise<boolean> {
  if (version === 0) return true;
  const [row] = await queries.query<{ found: boolean }>(FIND, [version, id]);
  return row?.found === true;
}

export async function readSnapshot(
  queries: Queries,
): Promise<(ChainPosition & { image: string }) | undefined> {
  const [snapshot] = await queries.query<ChainPosition & { image: string }>(READ_SNAPSHOT);
  return snapshot;
}

export async function writeSnapshot(queries: Queries, at: ChainPosition, image: string): Promise<void> {
  await queries.query(WRITE_SNAPSHOT, [at.version, at.id, image]);
}

export async function confirmReplicated(queries: Queries): Promise<void> {
  await queries.query(CONFIRM);
}
