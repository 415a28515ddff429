// Writes and reads whole directories of text files.
import { type Disk, readFileIfExists, writeFileUnsynced } from '../src/index.ts';

/** Null removes a file. */
export async function writeFiles(
  disk: Disk,
  root: string,
  files: Readonly<Record<string, string | null>>,
): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    const path = `${root}/${name}`;
    await disk.makeDirectory(path.slice(0, path.lastIndexOf('/')));
    if (text === null) await disk.remove(path);
    else await writeFileUnsynced(disk, path, Buffer.from(text));
  }
}

export async function readFiles(disk: Disk, root: string, prefix = ''): Promise<Record<string, string>> {
  const files: Record<string, string> = {};
  const directory = `${root}/${prefix}`.slice(0, -1);
  for (const { name, kind } of (await disk.exists(directory)) ? await disk.list(directory) : []) {
    const path = prefix + name;
    if (kind === 'directory') Object.assign(files, await readFiles(disk, root, `${path}/`));
    else files[path] = Buffer.from((await readFileIfExists(disk, `${root}/${path}`))!).toString();
  }
  return files;
}
