// Stores an archive in HDFS through the WebHDFS REST API, directly or through a Knox gateway.
//     CREATE ──307──> a DataNode receives the bytes          RENAME is atomic, and fails if the target exists
// Invariants: a file is renamed only after its length has been verified. If two workers claim a name, the one
// whose RENAME succeeds owns it.

import { openAsBlob } from 'node:fs';
import { randomUUID } from 'node:crypto';
import { checkSize, type FileStore, IncompleteFile } from '../../archive/file-store.ts';
import { ConnectorFailure, RetriableError } from '../../connector.ts';
import { type HttpEndpoint, throwIfUnauthorized, request, unreachableError } from '../http-request.ts';
import { sendFile } from './send-file.ts';

export interface WebHdfsOptions {
  /** The base URL, which ends with `/webhdfs/v1`. */
  readonly url: string;
  /** Absolute path of the archive. */
  readonly directory: string;
  /** Query parameters of every request: `user.name` and `delegation`. */
  readonly authParams: Readonly<Record<string, string>>;
  readonly endpoint: HttpEndpoint;
}

interface Operation {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly op: string;
  readonly query?: Readonly<Record<string, string>>;
}

interface Reply {
  readonly status: number;
  readonly location?: string | null;
  readonly body: Buffer;
}

/** Exceptions that a retry cannot fix. WebHDFS also returns 403 for temporary ones, such as safe mode. */
const PERMANENT =
  /"exception"\s*:\s*"(?:AccessControl|Security|InvalidPath|IllegalArgument|ParentNotDirectory|PathComponentTooLong)Exception"/;

export class WebHdfsStore implements FileStore {
  readonly #options: WebHdfsOptions;

  constructor(options: WebHdfsOptions) {
    this.#options = options;
  }

  async upload(staged: string, to: string, bytes: number): Promise<void> {
    const content = await openAsBlob(staged).catch((cause: unknown) => {
      throw new IncompleteFile(`The staging file ${staged} cannot be read.`, { cause });
    });
    checkSize(staged, content.size, bytes);
    await this.#create(to, content);
  }

  async move(from: string, to: string): Promise<void> {
    if (await this.#rename(from, to)) return;
    if ((await this.#length(to)) === undefined)
      throw new RetriableError(`HDFS did not rename ${from} to ${to}`);
    // An earlier attempt, or the partition's next owner, may have renamed it.
    if ((await this.#length(from)) === undefined) return;
    throw new ConnectorFailure(
      `HDFS already has ${this.#absolute(to)}, which this connector did not write. Remove it, or change "topics.dir".`,
    );
  }

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    const draft = `${path}.${randomUUID()}.draft`;
    await this.#create(draft, new Blob([content as Uint8Array<ArrayBuffer>]));
    if (await this.#rename(draft, path)) return true;
    if ((await this.#length(path)) === undefined)
      throw new RetriableError(`HDFS did not rename ${draft} to ${path}`);
    await this.remove([draft]);
    return false;
  }

  async read(path: string): Promise<Uint8Array> {
    return this.#check(await this.#send({ method: 'GET', path, op: 'OPEN' }), path);
  }

  async list(directory: string): Promise<readonly string[]> {
    const listing = await this.#json<{ FileStatuses: { FileStatus: { pathSuffix: string }[] } }>({
      method: 'GET',
      path: directory,
      op: 'LISTSTATUS',
    });
    return listing?.FileStatuses.FileStatus.map(({ pathSuffix }) => pathSuffix) ?? [];
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) await this.#json({ method: 'DELETE', path, op: 'DELETE' });
  }

  /** Returns undefined if the file is missing. */
  async #length(path: string): Promise<number | undefined> {
    const status = await this.#json<{ FileStatus: { length: number } }>({
      method: 'GET',
      path,
      op: 'GETFILESTATUS',
    });
    return status?.FileStatus.length;
  }

  async #rename(from: string, to: string): Promise<boolean> {
    await this.#json({ method: 'PUT', path: to.slice(0, to.lastIndexOf('/')), op: 'MKDIRS' });
    const query = { destination: this.#absolute(to) };
    const result = await this.#json<{ boolean: boolean }>({ method: 'PUT', path: from, op: 'RENAME', query });
    return result?.boolean === true;
  }

  async #create(path: string, content: Blob): Promise<void> {
    const redirect = await this.#send(
      { method: 'PUT', path, op: 'CREATE', query: { overwrite: 'true' } },
      'manual',
    );
    if (redirect.status !== 307 || typeof redirect.location !== 'string') throw this.#error(redirect, path);
    const response = await sendFile(this.#options.endpoint, redirect.location, content);
    this.#check({ status: response.status, body: Buffer.from(await response.arrayBuffer()) }, path);
    checkSize(this.#absolute(path), (await this.#length(path)) ?? 0, content.size);
  }

  #absolute(path: string): string {
    return `${this.#options.directory.replace(/\/$/, '')}/${path}`;
  }

  /** Returns undefined for status 404. */
  async #json<T>(operation: Operation): Promise<T | undefined> {
    const reply = await this.#send(operation);
    if (reply.status === 404) return undefined;
    const text = this.#check(reply, operation.path).toString();
    try {
      return JSON.parse(text) as T;
    } catch {
      throw this.#error(reply, operation.path);
    }
  }

  async #send(
    { method, path, op, query = {} }: Operation,
    redirect: 'follow' | 'manual' = 'follow',
  ): Promise<Reply> {
    const { url, authParams, endpoint } = this.#options;
    const search = new URLSearchParams({ op, ...authParams, ...query }).toString();
    const encoded = this.#absolute(path).split('/').map(encodeURIComponent).join('/');
    const response = await request(endpoint, `${url}${encoded}?${search}`, { method, redirect });
    if (response.status === 401)
      throwIfUnauthorized(endpoint, response, '"hadoop.user", "delegation.token" or "connection.password"');
    const body = await response.arrayBuffer().catch((error: unknown) => {
      throw unreachableError(endpoint, url, false, error);
    });
    return { status: response.status, location: response.headers.get('location'), body: Buffer.from(body) };
  }

  #check(reply: Reply, path: string): Buffer {
    if (reply.status >= 200 && reply.status < 300) return reply.body;
    throw this.#error(reply, path);
  }

  #error({ status, body }: Reply, path: string): Error {
    const text = body.toString();
    const reason = /"message"\s*:\s*"((?:[^"\\]|\\.)*)"/.exec(text)?.[1]?.split('\\n')[0];
    const message = `HDFS request for ${this.#absolute(path)} failed: ${reason ?? `status ${status}: ${text.slice(0, 200)}`}`;
    return PERMANENT.test(text) ? new ConnectorFailure(message) : new RetriableError(message);
  }
}
