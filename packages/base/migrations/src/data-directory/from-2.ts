// A data directory of format 2 to format 3. metadata-log.ts converts its metadata.
//
//                                 format 2              format 3
//   a topic with a capital letter logs/Orders-0         logs/Orders-0.<topic id, hex>-live
//   owner.json                    can have `emptyAtMs`  -
//   backup.json                   the backup's tokens   -
//   mirror-*.point, joining.json  a standby's state     -
//   divergent/                    a failback's records  left to the operator
//
// The checkpoint and the write-ahead log name a partition by its topic and id, so both stay as they are:
//
//   logs/checkpoint   moldau-log-checkpoint 1 <CRC-32C of the rest, 8 hex digits>\n{ "partitions": ... }\n
import { crc32c } from '@moldau/protocol/records';
import { DiskError } from '@moldau/runtime';
import { DataMigrationError, listNames, readBytes, readObject, type StepContext } from './plan.ts';

const OBSOLETE_FILE = /^(?:backup\.json|joining\.json|mirror-.+\.point(?:\.tmp)?)$/;
const OWNER_FILE = 'owner.json';
const OWNER_FILE_BYTES = 512;
const MAX_NAME_BYTES = 255;

interface Checkpoint {
  readonly partitions: readonly { readonly id: { topic: string; topicId: string; partition: number } }[];
  /** `key` is `<topic id>-<partition>`. */
  readonly removed: readonly { readonly key: string }[];
}

export async function planFrom2(context: StepContext): Promise<void> {
  const { directory, plan } = context;
  plan.removals.push(...(await listNames(context, '.')).filter((name) => OBSOLETE_FILE.test(name)));
  if ((await listNames(context, 'divergent')).length > 0)
    plan.notices.add(
      `${directory}/divergent has the records that a failback has removed. Moldau no longer reads or ` +
        'deletes them. Keep them elsewhere, or delete them.',
    );
  // Today's fields need the room.
  const { emptyAtMs, ...owner } = (await readObject(context, OWNER_FILE)) ?? {};
  if (emptyAtMs !== undefined)
    plan.files.set(OWNER_FILE, Buffer.from(`${JSON.stringify(owner).padEnd(OWNER_FILE_BYTES - 1)}\n`));
  await planDirectoryNames(context);
}

async function planDirectoryNames(context: StepContext): Promise<void> {
  const names = await listNames(context, 'logs', 'directory');
  const renamed = names.filter((name) => /[A-Z].*-\d+$/.test(name));
  if (renamed.length === 0) return;
  const topicIds = findTopicIds(await readCheckpoint(context), names);
  await context.forEach('finding topic ids', renamed, async (name) => {
    // A directory without an entry has only copies of what the write-ahead log has.
    const topicId = topicIds.get(name) ?? (await readTopicId(context, name));
    if (topicId === undefined) return;
    const at = name.lastIndexOf('-');
    const suffix = `${name.slice(at)}.${Buffer.from(topicId, 'base64url').toString('hex')}-live`;
    const topic = name.slice(0, Math.min(at, MAX_NAME_BYTES - suffix.length));
    context.plan.renames.push([`logs/${name}`, `logs/${topic}${suffix}`]);
  });
}

/**
 * Returns the topic id of each directory name. The checkpoint can still list a deleted topic whose name is in
 * use again. A directory with that topic's id then shows that it was removed or retained.
 */
function findTopicIds({ partitions, removed }: Checkpoint, names: readonly string[]): Map<string, string> {
  const gone = new Set(removed.map(({ key }) => key));
  for (const name of names) {
    const [, partition, hex] = /-(\d+)\.([0-9a-f]{32})-(?:delete|retained)$/.exec(name) ?? [];
    if (hex !== undefined) gone.add(`${Buffer.from(hex, 'hex').toString('base64url')}-${partition}`);
  }
  return new Map(
    partitions
      .filter(({ id }) => !gone.has(`${id.topicId}-${id.partition}`))
      .map(({ id }) => [`${id.topic}-${id.partition}`, id.topicId]),
  );
}

async function readCheckpoint(context: StepContext): Promise<Checkpoint> {
  const content = await readBytes(context, 'logs/checkpoint');
  if (content === undefined) return { partitions: [], removed: [] };
  const start = content.indexOf('\n') + 1;
  const crc = /^moldau-log-checkpoint 1 ([0-9a-f]{8})\n$/.exec(content.toString('latin1', 0, start))?.[1];
  if (crc === undefined || Number.parseInt(crc, 16) !== crc32c(content, start))
    throw new DataMigrationError(
      `${context.directory}/logs/checkpoint is corrupt (checksum mismatch). Restore the file from a backup.`,
    );
  return JSON.parse(content.toString('utf8', start)) as Checkpoint;
}

/** The file is written without a sync, so it can be missing or torn. */
async function readTopicId(context: StepContext, name: string): Promise<string | undefined> {
  const content = await readBytes(context, `logs/${name}/partition.metadata`).catch((error: unknown) => {
    if (!(error instanceof DiskError)) throw error;
  });
  return /^version: 0\s+topic_id: ([\w-]{22})\s*$/.exec(content?.toString() ?? '')?.[1];
}
