// Keeps the files of a sink in HDFS, through the WebHDFS REST API.
//
// Invariants:
// - A file is renamed only after its length has been verified.
// - If two workers call `claim()` for the same path, only the worker whose RENAME succeeds gets true. RENAME
//   is atomic, and fails if the target exists.
// - Only a FileNotFoundException means that a file is missing. The status 404 of a proxy is an error.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { posix } from 'node:path';
import { DiskError } from '@moldau/runtime';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { AccessError } from '../toolkit/access-error.ts';
import type { ConfinedDisk } from '../toolkit/allowed-files.ts';
import { asSentence } from '../toolkit/retry.ts';
import { checkSize, type FileStore, IncompleteFile } from './file-store.ts';
import { type Operation, type Reply, WebHdfsClient, type WebHdfsClientOptions } from './web-hdfs-client.ts';

export interface WebHdfsOptions extends WebHdfsClientOptions {
  /** The absolute path that the store's paths are relative to. */
  readonly directory: string;
  /** The name of the config that holds `directory`. */
  readonly directoryConfig: string;
  /** The disk with the staged files. Only `upload()` needs it. */
  readonly disk?: ConfinedDisk;
}

interface FileStatus {
  readonly pathSuffix: string;
  readonly type: 'FILE' | 'DIRECTORY' | 'SYMLINK';
  readonly length: number;
}

/**
 * Matches the exceptions that a retry cannot fix. The status code is not enough, because WebHDFS also returns
 * 403 for temporary conditions such as safe mode.
 */
const PERMANENT_EXCEPTIONS =
  /^(?:InvalidPath|IllegalArgument|ParentNotDirectory|PathComponentTooLong)Exception$/;
/** The NameNode also denies access while it cannot look up the user's groups. */
const ACCESS_EXCEPTIONS = /^(?:AccessControl|Security)Exception$/;
const MISSING = 'FileNotFoundException';
/** Without `sync_block`, a DataNode acknowledges a file that is only in its page cache. */
const CREATE_QUERY = { overwrite: 'true', createflag: 'create,sync_block' };

export class WebHdfsStore implements FileStore {
  readonly #options: WebHdfsOptions;
  readonly #client: WebHdfsClient;

  constructor(options: WebHdfsOptions) {
    this.#options = options;
    this.#client = new WebHdfsClient(options);
  }

  async upload(staged: string, to: string, bytes: number): Promise<void> {
    assert(this.#options.disk !== undefined);
    try {
      await this.#options.disk.withBlob(staged, async (content) => {
        checkSize(staged, content.size, bytes);
        await this.#create(this.#absolute(to), content);
      });
    } catch (cause) {
      if (!(cause instanceof DiskError)) throw cause;
      throw new IncompleteFile(`The staging file ${staged} cannot be read.`, { cause });
    }
  }

  write(path: string, content: Uint8Array): Promise<void> {
    return this.#create(this.#absolute(path), new Blob([content as Uint8Array<ArrayBuffer>]));
  }

  async move(from: string, to: string): Promise<void> {
    if (await this.#rename(from, to)) return;
    throw new ConnectorFailure(
      `HDFS already has ${this.#absolute(to)}, which this connector did not write. Remove it, or change ` +
        `"${this.#options.directoryConfig}".`,
    );
  }

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    const draft = `${path}.${randomUUID()}.draft`;
    await this.write(draft, content);
    if (await this.#rename(draft, path, content)) return true;
    await this.remove([draft]);
    return false;
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    const operation = { method: 'GET', path: this.#absolute(path), op: 'OPEN' } as const;
    const reply = await this.#client.download(operation);
    return reply.exception === MISSING ? undefined : this.#check(reply, operation);
  }

  async list(directory: string): Promise<readonly string[]> {
    const entries = await this.#listStatus(directory);
    return entries.filter(({ type }) => type !== 'DIRECTORY').map(({ pathSuffix }) => pathSuffix);
  }

  async *listTree(directory: string): AsyncIterable<string> {
    for (const { pathSuffix, type } of await this.#listStatus(directory))
      if (type === 'DIRECTORY') yield* this.listTree(`${directory}/${pathSuffix}`);
      else yield `${directory}/${pathSuffix}`;
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) await this.#delete(this.#absolute(path));
  }

  /**
   * Writes and deletes a file in the directory, or in its nearest ancestor that exists. Unlike a check of the
   * permissions, that also shows that the DataNodes can be reached.
   */
  async checkWritable(): Promise<void> {
    let { directory } = this.#options;
    while (directory !== '/' && (await this.#status(directory)) === undefined)
      directory = posix.dirname(directory);
    const path = posix.join(directory, `_moldau-probe-${randomUUID()}`);
    try {
      await this.#create(path, new Blob(['probe']));
    } catch (error) {
      await this.#delete(path).catch(() => {});
      throw error;
    }
    await this.#delete(path);
  }

  /**
   * Returns the nameservice, or else the `host:port` of the NameNode's RPC server. Returns undefined if a
   * gateway hides it. It writes nothing, because only a DataNode creates a file.
   */
  async findRpcAddress(): Promise<string | undefined> {
    const location = await this.#locate(this.#absolute('_moldau-probe'));
    return location.searchParams.get('namenoderpcaddress') ?? undefined;
  }

  async #listStatus(directory: string): Promise<readonly FileStatus[]> {
    const operation = { method: 'GET', path: this.#absolute(directory), op: 'LISTSTATUS' } as const;
    return (await this.#json<{ FileStatus: FileStatus[] }>(operation, 'FileStatuses'))?.FileStatus ?? [];
  }

  #status(path: string): Promise<FileStatus | undefined> {
    return this.#json({ method: 'GET', path, op: 'GETFILESTATUS' }, 'FileStatus');
  }

  async #delete(path: string): Promise<void> {
    await this.#json({ method: 'DELETE', path, op: 'DELETE' }, 'boolean');
  }

  /**
   * Returns false if another file has the name.
   *
   * @param content the file's content, if another worker can delete the file as a leftover
   */
  async #rename(from: string, to: string, content?: Uint8Array): Promise<boolean> {
    const path = this.#absolute(from);
    const destination = this.#absolute(to);
    await this.#json({ method: 'PUT', path: posix.dirname(destination), op: 'MKDIRS' }, 'boolean');
    if ((await this.#json({ method: 'PUT', path, op: 'RENAME', query: { destination } }, 'boolean')) === true)
      return true;
    if ((await this.#status(destination)) === undefined)
      throw new RetriableError(`HDFS did not rename ${from} to ${to} ("${this.#options.directoryConfig}")`);
    if ((await this.#status(path)) !== undefined) return false;
    // An earlier attempt, a NameNode that then failed, or the partition's next owner has renamed the file.
    return content === undefined || Buffer.compare(content, (await this.read(to)) ?? Buffer.of()) === 0;
  }

  /** Returns the URL to which the bytes of a new file are sent. */
  async #locate(path: string): Promise<URL> {
    const operation = { method: 'PUT', path, op: 'CREATE', query: CREATE_QUERY } as const;
    const reply = await this.#client.send(operation);
    if (reply.location === undefined) throw this.#error(reply, operation);
    return reply.location;
  }

  async #create(path: string, content: Blob): Promise<void> {
    this.#check(await this.#client.upload(await this.#locate(path), content), { method: 'PUT', path });
    const name = `${path} ("${this.#options.directoryConfig}")`;
    checkSize(name, (await this.#status(path))?.length ?? 0, content.size);
  }

  #absolute(path: string): string {
    return `${this.#options.directory.replace(/\/$/, '')}/${path}`.replace(/(?<=.)\/$/, '');
  }

  /** Returns a field of the JSON response, or undefined if the file is missing. */
  async #json<T>(operation: Operation, field: string): Promise<T | undefined> {
    const reply = await this.#client.download(operation);
    if (reply.exception === MISSING) return undefined;
    const text = this.#check(reply, operation).toString();
    try {
      const value = (JSON.parse(text) as Record<string, T | undefined>)[field];
      if (value !== undefined) return value;
    } catch {
      // The error below quotes the response.
    }
    throw this.#error(reply, operation);
  }

  #check(reply: Reply, operation: Pick<Operation, 'method' | 'path'>): Buffer {
    if (reply.status >= 200 && reply.status < 300) return reply.body;
    throw this.#error(reply, operation);
  }

  #error(reply: Reply, { method, path }: Pick<Operation, 'method' | 'path'>): Error {
    const { status, body, exception = '' } = reply;
    const { message = `status ${status}: ${body.toString('utf8', 0, 200)}` } = reply;
    const { directory, directoryConfig, endpoint } = this.#options;
    if (exception === 'AccessControlException' && method !== 'GET') {
      // Only the NameNode knows the user that a Kerberos principal or a token stands for.
      const user = /\buser=([\w.@-]+)/.exec(message)?.[1] ?? 'USER';
      const quoted = /^[\w./=-]+$/.test(directory) ? directory : `'${directory.replaceAll("'", "'\\''")}'`;
      // Another user has written to the directory before, so its content needs the new owner too.
      const [, inode = '', owner] = /\binode="(.*)":([\w.@-]+):/.exec(message) ?? [];
      const [other, command] = inode.startsWith(`${directory}/`)
        ? [`the owner, ${owner}`, `hdfs dfs -chown -R ${user} ${quoted}`]
        : ['another user', `hdfs dfs -mkdir -p ${quoted} && hdfs dfs -chown ${user} ${quoted}`];
      return new AccessError(
        `HDFS denies writing to ${directory} ("${directoryConfig}"): ${asSentence(message)} Without ` +
          `Kerberos, "hadoop.user" selects ${other}. Otherwise, run this as the HDFS superuser: ${command}`,
      );
    }
    const Temporary = ACCESS_EXCEPTIONS.test(exception) ? AccessError : RetriableError;
    const Failure = PERMANENT_EXCEPTIONS.test(exception) ? ConnectorFailure : Temporary;
    const hasToken = exception === 'SecurityException' && this.#options.credentials['delegation.token'];
    const remedy = hasToken ? '. Replace "delegation.token", or give the worker a keytab instead.' : '';
    return new Failure(`HDFS request for ${path} ("${endpoint.configKey}") failed: ${message}${remedy}`);
  }
}
