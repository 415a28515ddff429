// Makes the connectors' directory of a full mirror's target equal to that of its source, so that archives and
// exports move. file-server.ts is the other side.
//
//   list the changes of both sides --> copy the data files --> copy the commit files --> delete the rest
//
// Invariants:
// - A call that reports no finding leaves a durable state that the source's directory had during the call.
// - Nothing is changed in a directory that both nodes share, or that has files of unknown origin.
// - A part that the target already has is not sent, also after a restart or a switch.
// - The source is not trusted with a path.
import { forEachConcurrent } from '@moldau/primitives';
import type { AlterMirrorResponse, ListedFile } from '@moldau/protocol/messages/alter-mirror';
import {
  type Clock,
  makeDurableDirectory,
  type Random,
  readFileIfExists,
  writeFileUnsynced,
} from '@moldau/runtime';
import {
  FileTree,
  isInnerPath,
  MAX_FILES,
  MOVE_FILE_PREFIX,
  readPart,
  syncParents,
} from '@moldau/runtime/file-tree';
import { alterMirror } from '../admin.ts';
import { describeError, finding, type Finding, invalidRequest } from '../finding.ts';
import type { FollowContext } from '../follow/follow-context.ts';
import {
  type ConnectDirectory,
  digestPart,
  type FileRequest,
  MARKER_FILE,
  PART_BYTES,
  writeMarker,
} from './file-server.ts';

const MAX_CONCURRENT_FILES = 4;
const EARLIER_SOURCE =
  "The source's release cannot send the files of connectors. If it has an archive or an export in its data " +
  'directory, upgrade it before the switch.';
const COMMIT_FILE = /(?:^|\/)(?:metadata|_moldau)\//;

interface CopyRequest {
  /** Sends the operation `read-files` to the source. */
  readonly ask: (request: Partial<FileRequest>) => Promise<AlterMirrorResponse>;
  readonly clusterId: string;
  /** Set if strangers can have chosen the source. */
  readonly rejection?: string | undefined;
  /** The monotonic time after which no further part is requested. */
  readonly deadlineMs: number;
}

interface CopyResult {
  /** Why nothing can be copied. */
  readonly findings: readonly Finding[];
  /** The number of files that still differ. */
  readonly remaining: number;
}

/** A file of the source, and how much of it this directory is known to have. */
interface WantedFile extends ListedFile {
  copiedBytes: number;
}

export class FileCopier {
  readonly #directory: ConnectDirectory | undefined;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #own: FileTree | undefined;
  readonly #wanted = new Map<string, WantedFile>();
  /** The paths at which the directories can differ. */
  readonly #pending = new Set<string>();
  /** The sizes of the files that were written since the last scan. -1 for a removed one. */
  readonly #written = new Map<string, number>();
  readonly #unsynced = new Set<string>();
  #cursor = '';
  #role: 'shared' | 'copy' | undefined;

  /** @param directory undefined in a cluster without --connect-dir */
  constructor(directory: ConnectDirectory | undefined, { clock, random }: { clock: Clock; random: Random }) {
    this.#directory = directory;
    this.#clock = clock;
    this.#random = random;
    this.#own = directory && new FileTree(directory.disk, clock, directory.path);
  }

  /**
   * Copies for a full mirror until the deadline, which is a monotonic time.
   *
   * @param isSwitch if true, the files that remain block the operation
   */
  async follow(context: FollowContext, deadlineMs: number, isSwitch: boolean): Promise<readonly Finding[]> {
    const { mirror, source, target, call } = context;
    if (!mirror.definition.full) return [];
    const described = await source.describeMoldau({ includeUsers: false }, call);
    if (described?.servesFiles !== true)
      return described !== undefined && isSwitch ? [finding('not-carried-over', EARLIER_SOURCE)] : [];
    try {
      const { findings, remaining } = await this.copy({
        ask: (request) =>
          alterMirror(source.cluster, { ...request, name: mirror.name, operation: 'read-files' }, call),
        clusterId: target.image.clusterId,
        rejection: target.exposureLockReason,
        deadlineMs,
      });
      const message = `Files of connectors that are not copied yet: ${remaining}.`;
      return remaining === 0 ? findings : [finding(isSwitch ? 'not-copied' : 'note', message)];
    } catch (error) {
      call.signal?.throwIfAborted();
      return [finding('not-copied', `The files of connectors cannot be copied. ${describeError(error)}`)];
    }
  }

  /** @throws KafkaError, MirrorError, MoldauError or DiskError */
  async copy(request: CopyRequest): Promise<CopyResult> {
    for (;;) {
      await this.#listSource(request);
      // A source that has lost its directory must not take the only other copy with it.
      if (this.#wanted.size === 0) return { findings: [], remaining: 0 };
      const obstacle = this.#role === undefined ? await this.#findRole(request) : undefined;
      if (obstacle !== undefined) return { findings: [finding('not-copied', obstacle)], remaining: 0 };
      if (this.#role === 'shared') this.#pending.clear();
      else await this.#copyPending(request);
      if (this.#pending.size === 0 || this.#clock.monotonic() >= request.deadlineMs)
        return { findings: [], remaining: this.#pending.size };
    }
  }

  async #listSource({ ask }: CopyRequest): Promise<void> {
    for (let isNextPage = false; ; isNextPage = true) {
      const { fileCursor, listedFiles, hasMoreFiles } = await ask({ fileCursor: this.#cursor, isNextPage });
      if (!listedFiles.every(isValid) || this.#wanted.size > 2 * MAX_FILES)
        throw invalidRequest('The source has sent an invalid list of files.');
      // Another id starts another list.
      if (fileCursor.split(' ')[0] !== this.#cursor.split(' ')[0]) {
        for (const path of this.#wanted.keys()) this.#pending.add(path);
        this.#wanted.clear();
        this.#role = undefined;
      }
      for (const file of listedFiles) {
        const earlier = this.#wanted.get(file.path);
        // The last whole part shows whether a file that has grown still starts as it did.
        const hasGrown = earlier !== undefined && earlier.bytes < file.bytes;
        const kept = hasGrown ? Math.max(0, Math.floor(earlier.copiedBytes / PART_BYTES) - 1) : 0;
        if (file.bytes < 0) this.#wanted.delete(file.path);
        else this.#wanted.set(file.path, { ...file, copiedBytes: kept * PART_BYTES });
        this.#pending.add(file.path);
      }
      this.#cursor = fileCursor;
      if (!hasMoreFiles) return;
    }
  }

  /** Returns why this directory cannot get the files, if so. */
  async #findRole({ ask, clusterId, rejection }: CopyRequest): Promise<string | undefined> {
    if (rejection !== undefined) return rejection;
    if (this.#directory === undefined)
      return (
        'The source has files of connectors, such as an archive, and this cluster has no place for them. ' +
        'Start it with --connect-dir, and a directory that all its machines share.'
      );
    const { disk, path } = this.#directory;
    await makeDurableDirectory(disk, path);
    const probe = `${MOVE_FILE_PREFIX}-probe-${Buffer.from(this.#random.bytes(12)).toString('hex')}`;
    await writeFileUnsynced(disk, `${path}/${probe}`, new Uint8Array(1));
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => disk.remove(`${path}/${probe}`));
    const { fileContent } = await ask({ filePath: probe, fileBytes: 1 });
    if (fileContent !== null) {
      this.#role = 'shared';
      return undefined;
    }
    await this.#own!.scan();
    const marker = await readFileIfExists(disk, `${path}/${MARKER_FILE}`);
    if (Buffer.from(marker ?? []).toString() !== clusterId) {
      if (this.#own!.files.size > 0)
        return `The source's files of connectors would replace those in ${path}. Move these elsewhere.`;
      await writeMarker(this.#directory, clusterId);
    }
    // An earlier process can have left the draft of a file that has been erased since.
    for (const { name } of await disk.list(path))
      if (name.startsWith(`${MOVE_FILE_PREFIX}-`)) await disk.remove(`${path}/${name}`);
    for (const each of this.#wanted.keys()) this.#pending.add(each);
    this.#role = 'copy';
    return undefined;
  }

  async #copyPending(request: CopyRequest): Promise<void> {
    const { disk, path: root } = this.#directory!;
    const own = this.#own!;
    // The connectors of a former source can write for a moment after the switch.
    await own.scan();
    for (const path of own.takeChanges()) {
      if (this.#written.get(path) === (own.files.get(path)?.bytes ?? -1)) continue;
      this.#pending.add(path);
      const wanted = this.#wanted.get(path);
      if (wanted !== undefined) wanted.copiedBytes = 0;
    }
    this.#written.clear();
    const {
      data = [],
      commit = [],
      hint = [],
      removed = [],
    } = Object.groupBy(this.#pending, (path) => {
      const wanted = this.#wanted.get(path);
      if (wanted === undefined) return 'removed';
      if (wanted.content !== null) return 'hint';
      return COMMIT_FILE.test(path) ? 'commit' : 'data';
    });
    for (const paths of [data, commit, hint, removed]) {
      const errors: unknown[] = [];
      // No write may outlast this call, because the connectors can start next.
      await forEachConcurrent(paths, MAX_CONCURRENT_FILES, async (path) => {
        if (errors.length > 0) return;
        await this.#update(path, request).catch((error: unknown) => errors.push(error));
      });
      if (errors.length > 0) throw errors[0];
      await syncParents(disk, root, this.#unsynced);
      this.#unsynced.clear();
      if (paths.some((path) => this.#pending.has(path))) return;
    }
  }

  async #update(path: string, request: CopyRequest): Promise<void> {
    const { disk, path: root } = this.#directory!;
    const wanted = this.#wanted.get(path);
    const draft = `${root}/${MOVE_FILE_PREFIX}-${digestPart(Buffer.from(path))}`;
    const target = `${root}/${path}`;
    this.#unsynced.add(path);
    if (wanted === undefined) {
      for (const each of [draft, target]) await disk.remove(each);
    } else {
      if (this.#clock.monotonic() >= request.deadlineMs) return;
      // A new file gets its name when it is complete, in case the mirror fails over.
      const isNew = !(await disk.exists(target));
      const isComplete = await this.#copyParts(wanted, isNew ? draft : target, request);
      if (!isNew) this.#written.set(path, await disk.fileSize(target));
      if (!isComplete) return;
      if (isNew) {
        await disk.makeDirectory(target.slice(0, target.lastIndexOf('/')));
        await disk.rename(draft, target);
      }
    }
    this.#written.set(path, wanted?.bytes ?? -1);
    this.#pending.delete(path);
  }

  /** Returns false if the time is up, or if the source's file has vanished or shrunk. */
  async #copyParts(wanted: WantedFile, target: string, { ask, deadlineMs }: CopyRequest): Promise<boolean> {
    const { disk } = this.#directory!;
    const file = await disk.open(target, { mode: 'create' });
    try {
      const size = await file.size();
      if (wanted.copiedBytes > size) wanted.copiedBytes = 0;
      for (let isFirst = true; wanted.copiedBytes < wanted.bytes; isFirst = false) {
        if (!isFirst && this.#clock.monotonic() >= deadlineMs) return false;
        const filePosition = wanted.copiedBytes;
        const fileBytes = Math.min(PART_BYTES, wanted.bytes - filePosition);
        const own = await readPart(disk, target, filePosition, fileBytes);
        const { fileContent, isSameFile } =
          wanted.content === null
            ? await ask({
                filePath: wanted.path,
                filePosition,
                fileBytes,
                fileDigest: own ? digestPart(own) : '',
              })
            : { fileContent: Buffer.from(wanted.content, 'base64'), isSameFile: false };
        if (!isSameFile && fileContent?.length !== fileBytes) return false;
        if (!isSameFile) await file.write([fileContent!], filePosition);
        const hasOtherStart = isFirst && filePosition > 0 && own !== undefined && !isSameFile;
        wanted.copiedBytes = hasOtherStart ? 0 : filePosition + fileBytes;
      }
      if (size > wanted.bytes) await file.truncate(wanted.bytes);
      await file.sync();
      return true;
    } finally {
      await file.close();
    }
  }
}

const isValid = ({ path, bytes, content }: ListedFile): boolean =>
  isInnerPath(path) &&
  !path.startsWith(MOVE_FILE_PREFIX) &&
  Number.isSafeInteger(bytes) &&
  (content === null || (bytes <= PART_BYTES && Buffer.from(content, 'base64').length === bytes));
