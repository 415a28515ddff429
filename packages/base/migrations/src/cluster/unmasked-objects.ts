// Replaces the objects that were written at schema version 8, whose batches have Kafka's plain checksums. A
// cluster of version 14 can still have them. In all other objects, the checksum of each batch is masked:
//
//   stored CRC = CRC xor FNV-1a(seed: CRC-32 of "OBJECT_ID LOG_ID", bytes: the first 16 of the batch)
//
// Up to version 14, the ID of a masked object ends in MASKED_SUFFIX. From version 17 on, all are masked.
//
//   reserve an ID --> upload a masked copy --> add it to object_copies     for each object, committed at once
//   point the rows to the copies                                           in the migration's transaction
//
// Invariants:
// - Until the migration commits, a copy is an unused reservation. An earlier release ignores the copy, and
//   finally deletes it. The next attempt reuses the copies that are still reserved.
// - A copy has the positions of its original. An object never gains a row, so a copy stays complete.
// - No original is deleted here. Garbage collection does that, after its grace period.
import { crc32 } from 'node:zlib';
import { forEachConcurrent } from '@moldau/primitives';
import { crc32c } from '@moldau/protocol/records';
import { ObjectStoreError } from '@moldau/runtime';
import { type ClusterContext, startTask } from './cluster-context.ts';
import { listJournalRows, type ObjectRow } from './journal-entries.ts';

const MASKED_SUFFIX = 'b0c4ec5001';
/** The objects that are in memory at the same time. */
const CONCURRENCY = 8;
const READ_ATTEMPTS = 3;

/** Positions in a record batch. The length field counts the bytes after it. */
const LENGTH_AT = 8;
const LENGTH_END = 12;
const MAGIC_AT = 16;
const CRC_AT = 17;
const CRC_END = 21;

const CREATE_COPIES =
  'create table if not exists object_copies (object_id uuid primary key, copy_id uuid not null)';
const DROP_EXPIRED_COPIES = `
  delete from object_copies where not exists (select from objects where id = copy_id and state = 'intent')`;
const UNMASKED = `from objects where state = 'used' and id::text not like '%${MASKED_SUFFIX}'`;

/** Uploads the copies that are still missing. Call it before the tables are locked. */
export async function copyUnmaskedObjects(context: ClusterContext): Promise<void> {
  const { query, commit } = context;
  const [{ total } = { total: 0 }] = await query<{ total: number }>(`select count(*) as total ${UNMASKED}`);
  if (total === 0) return;
  const report = startTask(context, 'copy the objects that have plain checksums', total);
  await commit(CREATE_COPIES);
  const journalRows = Map.groupBy(await listJournalRows(query), ({ object }) => object);
  for (let after = '00000000-0000-0000-0000-000000000000', done = 0; ; report(done)) {
    const page = await query<{ id: string; isCopied: boolean }>(
      `select id, exists (
         select from object_copies c join objects reserved on reserved.id = c.copy_id
         where c.object_id = objects.id and reserved.state = 'intent') as "isCopied"
       ${UNMASKED} and id > $1 order by id limit $2`,
      [after, CONCURRENCY],
    );
    if (page.length === 0) return;
    const ids = page.filter(({ isCopied }) => !isCopied).map(({ id }) => id);
    const rows = await query<ObjectRow>(
      `select object_id as object, partition_id as "logId", base_offset as "baseOffset",
         next_offset as "nextOffset", position, length
       from batches where object_id = any ($1::uuid[]) and length > 0`,
      [ids],
    );
    const allRows = [...rows, ...ids.flatMap((id) => journalRows.get(id) ?? [])];
    await forEachConcurrent(
      [...Map.groupBy(allRows, ({ object }) => object)],
      CONCURRENCY,
      ([id, ofObject]) => copyObject(context, id, ofObject),
    );
    after = page.at(-1)!.id;
    done += page.length;
  }
}

/** Points the rows of `batches` and of the journal to the copies. */
export async function useCopies({ query }: ClusterContext): Promise<void> {
  await query(`
    ${CREATE_COPIES};
    ${DROP_EXPIRED_COPIES};
    analyze object_copies;
    update objects set state = 'used', since = now() from object_copies where id = copy_id;
    update batches b set object_id = copy_id from object_copies c where b.object_id = c.object_id;
    update journal set objects = array(
      select coalesce((select copy_id from object_copies where object_id = o.id), o.id)
      from unnest(objects) with ordinality as o (id, number) order by number)
    where objects <> '{}';
    drop table object_copies`);
}

async function copyObject(context: ClusterContext, id: string, rows: readonly ObjectRow[]): Promise<void> {
  const { objects, commit, random } = context;
  const hex = Buffer.from(random.bytes(16)).toString('hex');
  const copyId = hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  const bytes = await readMasked(context, id, copyId, rows);
  if (bytes === undefined) return;
  await commit('insert into objects (id) values ($1)', [copyId]);
  await objects.put(`log/${copyId}`, [bytes]);
  await commit(
    `insert into object_copies values ($1, $2) on conflict (object_id) do update set copy_id = $2`,
    [id, copyId],
  );
}

/**
 * Returns the content of the copy, or undefined if the object is missing. Damage does not stop the migration,
 * because only a migrated cluster can be repaired. A damaged batch still fails its checksum afterwards.
 */
async function readMasked(
  { objects, logger }: ClusterContext,
  id: string,
  copyId: string,
  rows: readonly ObjectRow[],
): Promise<Buffer | undefined> {
  const length = rows.reduce((end, row) => Math.max(end, row.position + row.length), 0);
  let bytes: Buffer | undefined;
  for (let attempt = 1; attempt <= READ_ATTEMPTS; attempt++) {
    try {
      // With `onProgress`, a large object times out only while no bytes arrive.
      const read = await objects.get(`log/${id}`, { start: 0, length, onProgress() {} });
      const content = (bytes = Buffer.from(read.buffer, read.byteOffset, read.length));
      if (rows.map((row) => maskRow(content, row, copyId)).every(Boolean)) return content;
    } catch (error) {
      if (!(error instanceof ObjectStoreError && error.code === 'NOT_FOUND')) throw error;
    }
  }
  logger.warn(
    { event: 'cluster.migration_found_damage', object: `log/${id}`, isMissing: bytes === undefined },
    'an object is missing or corrupt, and its records stay unreadable',
  );
  return bytes;
}

/** Masks the checksums of a row in place. Returns false if the row is corrupt. */
function maskRow(object: Buffer, row: ObjectRow, copyId: string): boolean {
  const seed = crc32(`${copyId} ${row.logId}`);
  let rest = object.subarray(row.position, row.position + row.length);
  let isIntact = rest.length === row.length;
  while (rest.length > 0) {
    const size = rest.length < CRC_END ? 0 : LENGTH_END + rest.readInt32BE(LENGTH_AT);
    if (size < CRC_END || size > rest.length) return false;
    const baseOffset = Number(rest.readBigInt64BE(0));
    const crc = rest.readUInt32BE(CRC_AT);
    isIntact &&=
      baseOffset >= row.baseOffset &&
      baseOffset < row.nextOffset &&
      crc === crc32c(rest.subarray(CRC_END, size));
    const mask = rest.subarray(0, MAGIC_AT).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), seed);
    rest.writeInt32BE(crc ^ mask, CRC_AT);
    rest = rest.subarray(size);
  }
  return isIntact;
}
