// What a step of a data directory's migration gets, and the plan to which it adds. A step writes nothing.
import { type Disk, readFileIfExists } from '@moldau/runtime';

/** How many files are processed at once. The work is mostly waiting for the disk. */
export const CONCURRENCY = 16;

/** Paths are relative to the data directory, and are those from before the migration. */
export interface Plan {
  /** The content of the files to create or replace. */
  readonly files: Map<string, Uint8Array>;
  /** An entry stays in its directory. */
  readonly renames: (readonly [from: string, to: string])[];
  readonly removals: string[];
  /** Sentences for the operator. */
  readonly notices: Set<string>;
}

export interface StepContext {
  readonly disk: Disk;
  readonly directory: string;
  readonly nowMs: number;
  readonly plan: Plan;
  /** Processes the items concurrently, and reports the progress under the name `step`. */
  readonly forEach: <Item>(
    step: string,
    items: readonly Item[],
    work: (item: Item) => Promise<void>,
  ) => Promise<void>;
}

/** The directory cannot be migrated. The message says what to do. */
export class DataMigrationError extends Error {
  override readonly name = 'DataMigrationError';
}

/** Returns no names if the directory is missing. */
export async function listNames(
  { disk, directory }: StepContext,
  relative: string,
  kind?: 'directory',
): Promise<string[]> {
  const path = relative === '.' ? directory : `${directory}/${relative}`;
  if (!(await disk.exists(path))) return [];
  // An operator can have replaced a directory with a link.
  const entries = (await disk.list(path)).filter((entry) => kind === undefined || entry.kind !== 'file');
  return entries.map(({ name }) => name).sort();
}

export async function readBytes(
  { disk, directory }: StepContext,
  relative: string,
): Promise<Buffer | undefined> {
  const bytes = await readFileIfExists(disk, `${directory}/${relative}`);
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Returns undefined unless the file has a JSON object. What to do about that is left to the broker. */
export async function readObject(
  context: StepContext,
  relative: string,
): Promise<Record<string, unknown> | undefined> {
  try {
    const value: unknown = JSON.parse((await readBytes(context, relative))?.toString() ?? 'null');
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
