// Lists the files that a local archive has of one topic, while the sink may be running.
//
// Invariants:
// - A partition is listed as of its newest link. That includes the link's drafts, and no later file.
// - A file is listed once, even if the directory has copies of it.

import { existsSync, globSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { LogPosition } from '@moldau/client/service';
import { createArchiveDisk } from '../../toolkit/allowed-files.ts';
import { ConnectorFailure } from '../../api/connector.ts';
import { parseHistory } from '../../sink/destination-history.ts';
import { uniqueOffset } from '../../api/writer-api.ts';
import { ArchiveChain, type FileContents, type Link } from '../archive-chain.ts';
import { DirectoryStore } from '../file-store.ts';

export interface ArchivedPartition extends Pick<Link, 'skipped'> {
  readonly partition: number;
  /** How far the sink has read the log. */
  readonly position: LogPosition;
  /** The offset at which each generation after the first begins. */
  readonly branches: readonly number[];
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
const OFFSETS_PER_GENERATION = uniqueOffset({ generation: 1, offset: 0 });
/** What follows the topic in a file's name. Confluent's S3 sink omits the last offset. */
const NAME = /^(\D+)(\d+)\1(\d+)(?:\1(\d+))?(?!\1?\d)(.*)$/;

/** @throws ConnectorFailure if the directory is no readable archive of the topic */
export async function listArchive(directory: string, topic: string): Promise<ArchivedPartition[]> {
  const links = await readLinks(directory, topic);
  // A transform can send records to the directory of another topic.
  const hasTransforms = links.values().some((link) => link.contents.some(([, each]) => each.hasTransforms));
  const pattern = `${hasTransforms ? '!(_moldau)' : topic}/**/${topic}*`;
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
    const { position, branches } = parseHistory(link.history ?? '0/');
    const { next: offset, fileCount, byteCount, skipped } = link;
    const hasAllFiles =
      files.length === fileCount && files.reduce((sum, file) => sum + sizeOf(file), 0) === byteCount;
    return { partition, position: { ...position, offset }, branches, skipped, hasAllFiles, files };
  });
}

async function readLinks(directory: string, topic: string): Promise<Map<number, Link>> {
  const store = new DirectoryStore(createArchiveDisk(undefined), directory);
  const links = new Map<number, Link>();
  const names = /^[\w.-]+$/.test(topic) ? await store.list(`_moldau/${topic}`) : [];
  for (const partition of names.map(Number).sort((a, b) => a - b)) {
    const link = await new ArchiveChain(store, { topic, partition }).peek();
    if (link !== undefined) links.set(partition, link);
  }
  if (links.size > 0) return links;
  throw new ConnectorFailure(
    existsSync(join(directory, '_moldau'))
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
    throw new ConnectorFailure(
      `${path} is not supported. The sink's "format.class" must be json or parquet, and its "file.conventions" moldau.`,
    );
  return {
    path,
    format,
    partition: Number(partition),
    generation: Number(BigInt(first) / OFFSETS_PER_GENERATION),
    start: Number(BigInt(first) % OFFSETS_PER_GENERATION),
    end: Number(BigInt(last) % OFFSETS_PER_GENERATION) + 1,
  };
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

function foreignFiles(evidence: string): ConnectorFailure {
  return new ConnectorFailure(`${evidence}. Move the files of other archives out of the directory.`);
}
