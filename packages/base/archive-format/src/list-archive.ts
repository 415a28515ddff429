// Lists the files that a local archive has of one topic, while the sink may be running.
//
// Invariants:
// - A partition is listed as of its newest link. That includes the link's drafts, and no later file.
// - A file is listed once, even if the directory has copies of it.

import { existsSync, globSync, statSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { MoldauError } from '@moldau/primitives';
import {
  splitHistory,
  splitUniqueOffset,
  type StoredHistory,
  uniqueOffset,
} from '@moldau/protocol/records/generations';
import {
  corruptLink,
  type FileContents,
  type Link,
  linkDirectory,
  METADATA_DIRECTORY,
  parseLink,
  selectLinks,
} from './links.ts';

export interface ArchivedPartition extends Pick<Link, 'next' | 'skipped'>, StoredHistory {
  readonly partition: number;
  /** Whether every file that the sink has published is known to be present, with its full size. */
  readonly hasAllFiles: boolean;
  /** Ordered by generation and start. */
  readonly files: readonly ArchivedFile[];
}

export interface ArchivedFile {
  readonly path: string;
  /** Where the file is until the sink renames it. */
  readonly draftPath?: string | undefined;
  readonly format: (typeof FORMATS)[number];
  readonly partition: number;
  readonly generation: number;
  /** The offset of the first record. */
  readonly start: number;
  /** The offset after the last record. */
  readonly end: number;
  /** Undefined if the writer has not described them. */
  readonly contents?: FileContents | undefined;
}

const FORMATS = ['.jsonl', '.jsonl.gz', '.parquet'] as const;
/** What follows the topic in a file's name. Confluent's S3 sink omits the last offset. */
const NAME = /^(\D+)(\d+)\1(\d+)(?:\1(\d+))?(?!\1?\d)(.*)$/;

/** @throws MoldauError if the directory is no readable archive of the topic */
export async function listArchive(directory: string, topic: string): Promise<ArchivedPartition[]> {
  const links = await readLinks(directory, topic);
  // A transform can send records to the directory of another topic.
  const hasTransforms = links.values().some((link) => link.contents.some(([, each]) => each.hasTransforms));
  const pattern = `${hasTransforms ? `!(${METADATA_DIRECTORY})` : topic}/**/${topic}*`;
  const paths = globSync(pattern, { cwd: directory });
  const listed = paths.toSorted().flatMap((path) => parsePath(join(directory, path), topic) ?? []);
  const byPartition = Map.groupBy(listed, ({ partition }) => partition);
  return Array.from(links, ([partition, link]) => {
    const newest = link.files.flatMap(({ from, to }) => {
      const draftPath = join(directory, from);
      const file = parsePath(join(directory, to), topic);
      return file !== undefined && [draftPath, file.path].some(existsSync) ? { ...file, draftPath } : [];
    });
    const files = selectCommitted([...(byPartition.get(partition) ?? []), ...newest], link);
    const history = splitHistory(link.history);
    if (history === undefined) throw corruptLink(linkDirectory(topic, partition));
    const { next, fileCount, byteCount, skipped } = link;
    const hasAllFiles =
      files.length === fileCount && files.reduce((sum, file) => sum + sizeOf(file), 0) === byteCount;
    return { partition, ...history, next, skipped, hasAllFiles, files };
  });
}

async function readLinks(directory: string, topic: string): Promise<Map<number, Link>> {
  const links = new Map<number, Link>();
  const names = /^[\w.-]+$/.test(topic) ? await list(join(directory, METADATA_DIRECTORY, topic)) : [];
  for (const partition of names.map(Number).sort((a, b) => a - b)) {
    const relative = linkDirectory(topic, partition);
    const newest = selectLinks(await list(join(directory, relative))).at(-1);
    if (newest === undefined) continue;
    const text = await readFile(join(directory, relative, newest), 'utf8');
    links.set(partition, parseLink(text, relative, newest));
  }
  if (links.size > 0) return links;
  throw new MoldauError(
    'INVALID_ARGUMENT',
    existsSync(join(directory, METADATA_DIRECTORY))
      ? `The sink has not published a file of "${topic}" in ${directory} yet.`
      : `${directory} has no subdirectory _moldau. Name the "directory" of a files sink.`,
  );
}

/** Returns undefined unless the sink would give this name to a file of the topic. */
function parsePath(path: string, topic: string): ArchivedFile | undefined {
  const [, , partition, first, last, extension] = NAME.exec(basename(path).slice(topic.length)) ?? [];
  if (first === undefined) return undefined;
  const format = FORMATS.find((each) => each === extension);
  if (format === undefined || last === undefined)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      `${path} is not supported. The sink's "format.class" must be json or parquet, and its "file.conventions" moldau.`,
    );
  const { generation, offset: start } = splitUniqueOffset(BigInt(first));
  const end = splitUniqueOffset(BigInt(last)).offset + 1;
  return { path, format, partition: Number(partition), generation, start, end };
}

function selectCommitted(files: readonly ArchivedFile[], link: Link): ArchivedFile[] {
  const end = uniqueOffset({ generation: link.generation, offset: link.next });
  const committed = new Map<bigint, ArchivedFile>();
  for (const file of files) {
    const start = uniqueOffset({ generation: file.generation, offset: file.start });
    if (start >= end) continue;
    const other = committed.get(start) ?? file;
    if (other.end !== file.end) throw foreignFiles(`${file.path} overlaps ${other.path}`);
    const contents = link.contents.findLast(([from]) => BigInt(from) <= start)?.[1];
    committed.set(start, { ...file, contents });
  }
  if (committed.size > link.fileCount)
    throw foreignFiles(
      `Partition ${files[0]!.partition} has ${committed.size} files instead of ${link.fileCount}`,
    );
  return [...committed.values()].sort((a, b) => a.generation - b.generation || a.start - b.start);
}

function sizeOf({ path, draftPath = path }: ArchivedFile): number {
  const options = { throwIfNoEntry: false } as const;
  return (statSync(draftPath, options) ?? statSync(path, options))?.size ?? 0;
}

function foreignFiles(evidence: string): MoldauError {
  return new MoldauError(
    'INVALID_ARGUMENT',
    `${evidence}. Move the files of other archives out of the directory.`,
  );
}

async function list(directory: string): Promise<string[]> {
  return existsSync(directory) ? await readdir(directory) : [];
}
