// The source's side of the connectors' files in a full mirror: the operation `read-files` of AlterMirror.
//
//   request with a cursor   the files that have changed since that cursor, and the next one
//   request with a path     a part of that file, unless the target's digest shows that it has the part
//
// Invariants:
// - After a page without `hasMoreFiles`, the target's list is the result of one scan (file-tree.ts).
// - Only a file that a scan has found is read, and the probe of a target.
import { hash } from 'node:crypto';
import { Mutex } from '@moldau/primitives';
import type { AlterMirrorRequest, AlterMirrorResponse } from '@moldau/protocol/messages/alter-mirror';
import { type Clock, type Disk, type Random, writeFileUnsynced } from '@moldau/runtime';
import { FileTree, MOVE_FILE_PREFIX, readPart } from '@moldau/runtime/file-tree';
import { invalidRequest } from '../finding.ts';

export const PART_BYTES = 4 * 1024 * 1024;
/** Has the id of the cluster whose files a directory has. A mirror changes no other directory with files. */
export const MARKER_FILE = MOVE_FILE_PREFIX;
const PAGE_FILES = 2000;
const PROBE = /^\.moldau-move-probe-[0-9a-f]+$/;

/** The directory of the built-in Connect worker. */
export interface ConnectDirectory {
  readonly disk: Disk;
  readonly path: string;
}

export type FileRequest = Pick<
  AlterMirrorRequest,
  'fileCursor' | 'isNextPage' | 'filePath' | 'filePosition' | 'fileBytes' | 'fileDigest'
>;

export class FileServer {
  readonly #directory: ConnectDirectory;
  readonly #random: Random;
  readonly #tree: FileTree;
  readonly #mutex = new Mutex();
  /** A cursor is this id and a position in `#changes`, which starts with all files. */
  #id = '';
  #changes: string[] = [];
  #isMarked = false;

  constructor(directory: ConnectDirectory, { clock, random }: { clock: Clock; random: Random }) {
    this.#directory = directory;
    this.#random = random;
    this.#tree = new FileTree(directory.disk, clock, directory.path);
  }

  /**
   * @param rejection if set, the request fails with this message unless there are no files
   * @throws DiskError, MoldauError or MirrorError
   */
  async serve(
    request: FileRequest,
    clusterId: string,
    rejection?: string,
  ): Promise<Partial<AlterMirrorResponse>> {
    const response = await (request.filePath === ''
      ? this.#mutex.run(() => this.#list(request))
      : this.#read(request));
    const hasFiles = this.#tree.files.size > 0;
    if (hasFiles && rejection !== undefined) throw invalidRequest(rejection);
    if (hasFiles && !this.#isMarked) {
      // After a switch, this node is the target. Without the marker, it only reports that it cannot copy.
      await writeMarker(this.#directory, clusterId).catch(() => {});
      this.#isMarked = true;
    }
    return response;
  }

  async #list({ fileCursor, isNextPage }: FileRequest): Promise<Partial<AlterMirrorResponse>> {
    const { files } = this.#tree;
    const [, id, position] = /^(\w+) (\d{1,9})$/.exec(fileCursor) ?? [];
    if (!isNextPage || id !== this.#id) {
      await this.#tree.scan();
      for (const path of this.#tree.takeChanges()) this.#changes.push(path);
      if (this.#id === '' || this.#changes.length > 2 * files.size + 10 * PAGE_FILES) {
        this.#id = Buffer.from(this.#random.bytes(8)).toString('hex');
        this.#changes = [...files.keys()];
      }
    }
    const start = id === this.#id ? Number(position) : 0;
    const paths = this.#changes.slice(start, start + PAGE_FILES);
    return {
      fileCursor: `${this.#id} ${start + paths.length}`,
      hasMoreFiles: start + paths.length < this.#changes.length,
      listedFiles: paths.map((path) => {
        const { bytes = -1, content = null } = files.get(path) ?? {};
        return { path, bytes, content };
      }),
    };
  }

  async #read({
    filePath,
    filePosition,
    fileBytes,
    fileDigest,
  }: FileRequest): Promise<Partial<AlterMirrorResponse>> {
    if (!Number.isSafeInteger(filePosition) || filePosition < 0 || fileBytes < 0 || fileBytes > PART_BYTES)
      throw invalidRequest('The range of the file is invalid.');
    if (!this.#tree.files.has(filePath) && !PROBE.test(filePath)) return {};
    const { disk, path } = this.#directory;
    const fileContent = await readPart(disk, `${path}/${filePath}`, filePosition, fileBytes);
    if (fileContent !== undefined)
      return digestPart(fileContent) === fileDigest ? { isSameFile: true } : { fileContent };
    await this.#mutex.run(() => this.#tree.recheck(filePath));
    return {};
  }
}

export const digestPart = (content: Uint8Array): string => hash('sha256', content, 'base64url');

/** @throws DiskError */
export function writeMarker({ disk, path }: ConnectDirectory, clusterId: string): Promise<void> {
  return writeFileUnsynced(disk, `${path}/${MARKER_FILE}`, async (file) => {
    await file.write([Buffer.from(clusterId)], 0);
    await file.sync();
    await disk.syncDirectory(path);
  });
}
