// The commit files ("links") that record which offsets of a partition an export contains.
//
//     _moldau/clicks/0/00000000000000000000.json   { format: 3, next: 5000, files: [...] }
//     _moldau/clicks/0/00000000000000005000.json   { format: 3, next: 9300, files: [...] }
//                      ^ the `next` of the previous link
//
// A link also has the history of the log. After a rewind, `next` can decrease, so a name is a version.
// A new owner adds a link that keeps `next`. The name after that has a counter, as in ...9300_000001.json.
//
// Invariant: a link is untrusted, because anything that can write into the export can forge one. A link is
// rejected if one of its paths could point outside the export.

import { MoldauError } from '@moldau/primitives';

/** An uploaded file and its final path. */
export interface Draft {
  readonly from: string;
  readonly to: string;
}

export interface ExportEnd {
  /** The offset after the last record in the export. */
  readonly next: number;
  /** The sink's version of that offset, in decimal. Unlike `next`, it never decreases. Default: `next`. */
  readonly version?: string | undefined;
  /** The sink's history, which is opaque. */
  readonly history?: string | undefined;
  /** The number of links that new owners have added at this offset. Default: 0. */
  readonly claims?: number | undefined;
  /** One range that covers all offsets that had expired when a writer found their files to be lost. */
  readonly lost?: { readonly start: number; readonly end: number; readonly foundAtMs: number } | undefined;
  /** How an earlier release has written its files. It is opaque, and kept for an import into an archive. */
  readonly contents?: unknown;
}

export interface Link extends ExportEnd {
  readonly format: number;
  /** The link's directory. Some file systems give the topics `a` and `A` the same one. */
  readonly directory?: string;
  /**
   * The id that was passed to `ExportChain.add()`. A worker that retries uses it to distinguish its own
   * link from another worker's.
   */
  readonly by: string;
  readonly files: readonly Draft[];
}

export const LINK_FORMAT = 3;
/** Hive and Spark skip this directory, because its name starts with an underscore. */
const METADATA_DIRECTORY = '_moldau';

const LINK = /^\d{20}(?:_\d{6})?\.json$/;
/** Matches a `..` path segment. */
const PARENT = /(?:^|[/\\])\.\.(?:[/\\]|$)/;

/** Returns the directory of a partition's links and drafts, relative to the export. */
export function linkDirectory(topic: string, partition: number): string {
  return `${METADATA_DIRECTORY}/${topic}/${partition}`;
}

export function endVersion({ next, version }: ExportEnd): bigint {
  return BigInt(version ?? next);
}

/** Returns the digits with which the names of the link and the drafts after `end` start. */
export function linkOffset(end: ExportEnd): string {
  return String(endVersion(end)).padStart(20, '0');
}

/** Returns the name of the link that follows `end`. */
export function linkName(end: ExportEnd): string {
  const counter = end.claims === undefined ? '' : `_${String(end.claims).padStart(6, '0')}`;
  return `${linkOffset(end)}${counter}.json`;
}

/** Returns the links among the names in a partition's directory, oldest first. */
export function selectLinks(names: readonly string[]): string[] {
  return names.filter((name) => LINK.test(name)).sort();
}

/** @throws MoldauError if the text is not a valid link of the directory */
export async function parseLink(text: string, directory: string, name: string): Promise<Link> {
  const path = `${directory}/${name}`;
  let link: Link;
  try {
    link = JSON.parse(text) as Link;
    if ((link.format ?? 0) < LINK_FORMAT) {
      const { migrateLink } = await import('@moldau/migrations/connect/migrate-link');
      link = migrateLink({ ...link }) as Link;
    }
    if (link.format === LINK_FORMAT && !isValid(link, link.directory ?? directory))
      throw new Error('The commit file has an invalid offset, or a path outside the export.');
  } catch (cause) {
    throw new MoldauError('INVALID_DATA', `The export's commit file ${path} is corrupt. Restore it.`, {
      cause,
    });
  }
  if ((link.directory ?? directory) !== directory)
    throw new MoldauError(
      'INVALID_DATA',
      `The export's commit file ${path} belongs to another topic or partition. If the file system ignores ` +
        'letter case, export topics whose names differ only in case to different directories.',
    );
  if (link.format === LINK_FORMAT) return link;
  throw new MoldauError(
    'INVALID_DATA',
    `The export's commit file ${path} has format ${JSON.stringify(link.format).slice(0, 20)}, but this version supports ` +
      `format ${LINK_FORMAT}. Nothing was changed. Use the Moldau version that wrote it, or another directory.`,
  );
}

function isValid(link: Link, directory: string): boolean {
  return (
    Number.isSafeInteger(link.next) &&
    /^"\d{1,20}"$/.test(JSON.stringify(link.version ?? '0')) &&
    (link.claims === undefined || /^[1-9]\d{0,4}$/.test(JSON.stringify(link.claims))) &&
    typeof (link.history ?? '') === 'string' &&
    (link.lost === undefined ||
      [link.lost.start, link.lost.end, link.lost.foundAtMs].every(Number.isFinite)) &&
    link.files.every(({ from, to }) => from.startsWith(`${directory}/`) && !PARENT.test(`${from}/${to}`))
  );
}
