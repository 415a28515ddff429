// Migrates a data directory to format 3, as one transaction. The steps only read the directory and make a
// plan. The digit in moldau.json says which release may open the directory:
//
//   format   who opens it          what happens
//   1 or 2   the earlier release   new files and the plan, migration.json, are written beside the old files
//   0        only this migration   the new files replace the old ones, and entries are renamed and removed
//   3        today's release       the plan is removed
//
// Invariants:
// - No file of the earlier release changes before the format is 0. From then on, nothing needs more space.
// - A migration that finds format 1 or 2 plans again, because the earlier release can have run meanwhile.
// - Applying a plan again changes nothing.
// - One byte of moldau.json is overwritten in place. That is atomic, and keeps the file's identity, by which
//   the broker distinguishes its directory from a copy.
import { forEachConcurrent } from '@moldau/primitives';
import { type Disk, readFileIfExists } from '@moldau/runtime';
import { planFrom1 } from './from-1.ts';
import { planFrom2 } from './from-2.ts';
import { planMetadataLog } from './metadata-log.ts';
import { CONCURRENCY, DataMigrationError, type Plan, type StepContext } from './plan.ts';

const VERSION_FILE = 'moldau.json';
const PLAN_FILE = 'migration.json';
const STAGED_SUFFIX = '.migrated';
const MIGRATING = 0;
const TARGET_FORMAT = 3;
/** A file takes at least a block, and a rename can extend its directory. */
const BYTES_PER_FILE = 8192;
const BYTES_PER_RENAME = 1024;
const PROGRESS_INTERVAL = 2000;

export interface MigrationOptions {
  readonly disk: Disk;
  /** The caller holds its lock. */
  readonly directory: string;
  /** The format in moldau.json: 0, 1 or 2. */
  readonly format: number;
  readonly nowMs: number;
  /** Gets sentences for the operator. An interrupted migration can repeat them. */
  readonly notify: (message: string) => void;
  readonly onProgress: (step: string, done: number, total: number) => void;
}

/** The content of the plan file. Its paths are relative to the data directory. */
interface StoredPlan extends Pick<Plan, 'renames' | 'removals'> {
  readonly files: readonly string[];
  readonly notices: readonly string[];
}

/** @throws DataMigrationError or DiskError. The call can be repeated after either. */
export async function migrateDataDirectory(options: MigrationOptions): Promise<void> {
  const { disk, directory, format, notify } = options;
  const plan = format === MIGRATING ? await readPlan(options) : await prepare(options, format === 1 ? 1 : 2);
  // A killed process can have written the digit without a sync, so it is written in any case.
  await writeFormat(options, MIGRATING);
  await apply(options, plan);
  for (const notice of plan.notices) notify(notice);
  await writeFormat(options, TARGET_FORMAT);
  await disk.remove(`${directory}/${PLAN_FILE}`);
}

async function prepare(options: MigrationOptions, from: 1 | 2): Promise<StoredPlan> {
  const { disk, directory } = options;
  // A power failure must not take back a name on which the plan depends.
  await syncDirectories(options, ['.', 'logs', 'metadata']);
  const plan: Plan = { files: new Map(), renames: [], removals: [], notices: new Set() };
  const context: StepContext = { ...options, plan, forEach: (...args) => forEach(options, ...args) };
  await planMetadataLog(context, from);
  if (from === 1) await planFrom1(context);
  await planFrom2(context);
  await checkSpace(options, plan);
  const stored = { ...plan, files: [...plan.files.keys()], notices: [...plan.notices] };
  await forEach(options, 'writing files', [...plan.files], ([path, content]) =>
    writeFile(disk, `${directory}/${path}${STAGED_SUFFIX}`, content),
  );
  await writeFile(disk, `${directory}/${PLAN_FILE}`, Buffer.from(JSON.stringify(stored)));
  await syncDirectories(options, ['.', ...stored.files.map(parentOf)]);
  return stored;
}

async function checkSpace({ disk, directory }: MigrationOptions, plan: Plan): Promise<void> {
  const needed = plan.files
    .values()
    .reduce(
      (sum, content) => sum + content.length + BYTES_PER_FILE,
      BYTES_PER_FILE + plan.renames.length * BYTES_PER_RENAME,
    );
  const { free } = await disk.space(directory);
  if (free >= needed) return;
  throw new DataMigrationError(
    `the migration needs ${needed} bytes, but the disk has only ${free}. Free some space, and start again.`,
  );
}

async function readPlan({ disk, directory }: MigrationOptions): Promise<StoredPlan> {
  const path = `${directory}/${PLAN_FILE}`;
  try {
    const plan = JSON.parse(Buffer.from((await readFileIfExists(disk, path)) ?? []).toString()) as StoredPlan;
    if ([plan.files, plan.renames, plan.removals, plan.notices].every(Array.isArray)) return plan;
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
  }
  throw new DataMigrationError(
    `a migration was interrupted, and its plan ${path} is missing or corrupt. Restore a backup.`,
  );
}

/** Files come first, because their paths have the former names of their directories. */
async function apply(options: MigrationOptions, { files, renames, removals }: StoredPlan): Promise<void> {
  const { disk, directory } = options;
  const rename = async (from: string, to: string): Promise<void> => {
    if (await disk.exists(`${directory}/${from}`))
      await disk.rename(`${directory}/${from}`, `${directory}/${to}`);
  };
  await forEach(options, 'replacing files', files, (path) => rename(path + STAGED_SUFFIX, path));
  await syncDirectories(options, files.map(parentOf));
  await forEach(options, 'renaming', renames, ([from, to]) => rename(from, to));
  for (const path of removals) await disk.remove(`${directory}/${path}`);
  await syncDirectories(options, [...renames.map(([from]) => from), ...removals].map(parentOf));
}

async function writeFormat({ disk, directory }: MigrationOptions, format: number): Promise<void> {
  const path = `${directory}/${VERSION_FILE}`;
  const text = Buffer.from((await readFileIfExists(disk, path))!).toString('latin1');
  const prefix = /^[^]*"format"\s*:\s*(?=\d)/.exec(text)?.[0];
  if (prefix === undefined) throw new DataMigrationError(`${path} has no format. Restore a backup.`);
  const file = await disk.open(path, { mode: 'write' });
  try {
    await file.writeDurably([Buffer.from(String(format))], prefix.length);
  } finally {
    await file.close();
  }
}

async function writeFile(disk: Disk, path: string, content: Uint8Array): Promise<void> {
  const file = await disk.open(path, { mode: 'create', ownerOnly: true });
  try {
    await file.truncate(0);
    await file.write([content], 0);
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Skips the directories that do not exist. */
function syncDirectories({ disk, directory }: MigrationOptions, paths: readonly string[]): Promise<void> {
  return forEachConcurrent(new Set(paths), CONCURRENCY, async (relative) => {
    const path = relative === '.' ? directory : `${directory}/${relative}`;
    if (await disk.exists(path)) await disk.syncDirectory(path);
  });
}

async function forEach<Item>(
  { onProgress }: MigrationOptions,
  step: string,
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  let done = 0;
  await forEachConcurrent(items, CONCURRENCY, async (item) => {
    await work(item);
    done += 1;
    if (done % PROGRESS_INTERVAL === 0 || done === items.length) onProgress(step, done, items.length);
  });
}

const parentOf = (path: string): string => (path.includes('/') ? path.slice(0, path.lastIndexOf('/')) : '.');
