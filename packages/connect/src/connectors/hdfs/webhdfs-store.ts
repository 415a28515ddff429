// An archive in HDFS, over WebHDFS: plain HTTP, which every Hadoop speaks since version 1, also behind Knox.
//
//     CREATE ──307──> a datanode takes the bytes          RENAME: atomic, and refused where there is a file of that name already
//
// Must stay true: a file gets its name when it is whole; of two who claim a name the one whose RENAME succeeds has it.

import { openAsBlob } from 'node:fs';
import { randomUUID } from 'node:crypto';
import type { FileStore } from '../../archive/file-store.ts';
import { RetriableError } from '../../connector.ts';
import { type HttpTarget, refuseLogin, request } from '../http-request.ts';
import { sendFile } from './send-file.ts';

export interface WebHdfsOptions {
  /** With `/webhdfs/v1` at its end. */
  readonly url: string;
  /** Of the archive, with `/` in front. */
  readonly folder: string;
  /** `user.name`, `delegation`: with each request. */
  readonly login: Readonly<Record<string, string>>;
  readonly target: HttpTarget;
}

interface Asked {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly op: string;
  readonly more?: Readonly<Record<string, string>>;
}

export class WebHdfsStore implements FileStore {
  readonly #options: WebHdfsOptions;
  readonly #folders = new Set<string>();

  constructor(options: WebHdfsOptions) {
    this.#options = options;
  }

  async upload(staged: string, to: string): Promise<void> {
    await this.#create(to, await openAsBlob(staged));
  }

  async move(from: string, to: string): Promise<void> {
    if (await this.#rename(from, to)) return;
    // Done before, by us or by whoever had the partition.
    if ((await this.#exists(to)) && !(await this.#exists(from))) return;
    throw new RetriableError(`HDFS does not give ${from} the name ${to}`);
  }

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    const draft = `${path}.${randomUUID()}.draft`;
    await this.#create(draft, new Blob([content as Uint8Array<ArrayBuffer>]));
    if (await this.#rename(draft, path)) return true;
    if (!(await this.#exists(path))) throw new RetriableError(`HDFS does not give ${draft} the name ${path}`);
    await this.remove([draft]);
    return false;
  }

  async read(path: string): Promise<Uint8Array> {
    const response = await this.#ask({ method: 'GET', path, op: 'OPEN' });
    return new Uint8Array(await (await this.#good(response, path)).arrayBuffer());
  }

  async list(folder: string): Promise<readonly string[]> {
    const response = await this.#ask({ method: 'GET', path: folder, op: 'LISTSTATUS' });
    if (response.status === 404) return [];
    const said = (await (await this.#good(response, folder)).json()) as {
      FileStatuses: { FileStatus: { pathSuffix: string }[] };
    };
    return said.FileStatuses.FileStatus.map(({ pathSuffix }) => pathSuffix);
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths)
      await this.#good(await this.#ask({ method: 'DELETE', path, op: 'DELETE' }), path);
  }

  async #exists(path: string): Promise<boolean> {
    const response = await this.#ask({ method: 'GET', path, op: 'GETFILESTATUS' });
    if (response.status === 404) return false;
    await this.#good(response, path);
    return true;
  }

  async #rename(from: string, to: string): Promise<boolean> {
    const folder = to.slice(0, to.lastIndexOf('/'));
    if (!this.#folders.has(folder)) {
      await this.#good(await this.#ask({ method: 'PUT', path: folder, op: 'MKDIRS' }), folder);
      this.#folders.add(folder);
    }
    const destination = this.#pathOf(to);
    const response = await this.#ask({ method: 'PUT', path: from, op: 'RENAME', more: { destination } });
    if (response.status === 404) return false;
    return ((await (await this.#good(response, from)).json()) as { boolean: boolean }).boolean;
  }

  async #create(path: string, content: Blob): Promise<void> {
    const asked = { method: 'PUT', path, op: 'CREATE', more: { overwrite: 'true' } } as const;
    const response = await this.#ask(asked, { redirect: 'manual' });
    const place = response.headers.get('location');
    if (response.status !== 307 || place === null) await this.#good(response, path, 'names no datanode');
    const { target } = this.#options;
    const stored = await sendFile(target, place!, content);
    if (stored.status !== 201) await this.#good(stored, path, `answers ${stored.status} to its bytes`);
  }

  #pathOf(path: string): string {
    return `${this.#options.folder}/${path}`;
  }

  async #ask({ method, path, op, more = {} }: Asked, init: RequestInit = {}): Promise<Response> {
    const { url, login, target } = this.#options;
    const query = new URLSearchParams({ op, ...login, ...more }).toString();
    const place = this.#pathOf(path).split('/').map(encodeURIComponent).join('/');
    const response = await request(target, `${url}${place}?${query}`, { method, ...init });
    if (response.status === 401)
      refuseLogin(target, response, '"hadoop.user", "delegation.token" or "connection.password"');
    return response;
  }

  /** @throws Error with Hadoop's reason. `otherwise`: what is wrong though the status is good */
  async #good(response: Response, path: string, otherwise?: string): Promise<Response> {
    if (response.ok && otherwise === undefined) return response;
    const said = await response.text();
    const reason = /"message"\s*:\s*"((?:[^"\\]|\\.)*)"/.exec(said)?.[1]?.split('\\n')[0];
    const what = reason ?? otherwise ?? `answers ${response.status}: ${said.slice(0, 200)}`;
    throw new RetriableError(`HDFS, asked for ${this.#pathOf(path)}: ${what}`);
  }
}
