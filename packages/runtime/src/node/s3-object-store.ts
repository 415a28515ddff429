// Implements ObjectStore for Amazon S3 and compatible services. Use `openBucket` to create one.
//
//   put      one PUT. The buffers are sent without copying, with a CRC-32 that S3 verifies
//   get      one GET into a buffer of the object's size. Ranges are read without copying (direct-reads.ts)
//   remove   one POST per 1,000 keys
//   list     one GET

import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { buffer, text } from 'node:stream/consumers';
import { crc32 } from 'node:zlib';

import {
  assertObjectKey,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  type StoredObject,
} from '../object-store.ts';
import { S3Error } from './s3-error.ts';
import type { S3Requests } from './s3-requests.ts';
import { elementsIn, escapeXml, textIn } from './s3-xml.ts';

/** The S3 limit for one DeleteObjects request. */
const MAX_REMOVED = 1000;

const RANGE_NOT_SATISFIABLE = 416;

export interface S3Location {
  readonly name: string;
  /** The prefix of every key. It is empty or ends with `/`. */
  readonly prefix: string;
}

export class S3ObjectStore implements ObjectStore {
  readonly name: string;
  readonly #prefix: string;
  readonly #requests: S3Requests;

  constructor(requests: S3Requests, { name, prefix }: S3Location) {
    this.name = name;
    this.#prefix = prefix;
    this.#requests = requests;
  }

  put(key: string, body: readonly Uint8Array[], { onlyNew = false }: PutOptions = {}): Promise<void> {
    const bytes = body.reduce((sum, piece) => sum + piece.length, 0);
    const checksum = Buffer.alloc(4);
    checksum.writeUInt32BE(body.reduce((sum, piece) => crc32(piece, sum), 0));
    const headers = {
      'content-length': String(bytes),
      'x-amz-checksum-crc32': checksum.toString('base64'),
      ...(onlyNew ? { 'if-none-match': '*' } : {}),
    };
    const action = `write ${key} to ${this.name}`;
    // Do not retry a conditional write, because the first attempt could make the retry fail with EXISTS.
    const request = {
      action,
      method: 'PUT',
      key: this.#keyOf(key),
      headers,
      body,
      bytes,
      once: onlyNew,
    } as const;
    return this.#requests.send(request, drain);
  }

  async get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    const action = `read ${key} from ${this.name}`;
    const request = { action, method: 'GET', key: this.#keyOf(key) } as const;
    if (range === undefined) return this.#requests.send(request, (answer) => readWhole(answer));
    const { start, length, into = new Uint8Array(length) } = range;
    const headers = { range: `bytes=${start}-${start + length - 1}` };
    try {
      return await this.#requests.sendInto({ ...request, headers, bytes: length }, into, (answer) =>
        readWhole(answer, into),
      );
    } catch (error) {
      // The range starts past the end of the object.
      if (error instanceof S3Error && error.status === RANGE_NOT_SATISFIABLE) return new Uint8Array();
      throw error;
    }
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (let from = 0; from < keys.length; from += MAX_REMOVED) {
      const some = keys.slice(from, from + MAX_REMOVED);
      const objects = some.map((key) => `<Object><Key>${escapeXml(this.#keyOf(key))}</Key></Object>`);
      const body = Buffer.from(`<Delete><Quiet>true</Quiet>${objects.join('')}</Delete>`);
      const headers = {
        'content-length': String(body.length),
        'content-md5': createHash('md5').update(body).digest('base64'),
      };
      const what = some.length === 1 ? some[0] : `${some.length} objects`;
      const action = `remove ${what} from ${this.name}`;
      const request = { action, method: 'POST', query: { delete: '' }, headers, body: [body] } as const;
      await this.#requests.send(request, async (answer) => {
        const [first] = elementsIn(await text(answer), 'Error');
        if (first === undefined) return;
        const name = textIn(first, 'Code') ?? '';
        const code = name === 'AccessDenied' ? 'REFUSED' : 'UNAVAILABLE';
        throw new ObjectStoreError(
          code,
          `${textIn(first, 'Key')}: ${name} ${textIn(first, 'Message') ?? ''}`,
        );
      });
    }
  }

  list(prefix: string, after?: string): Promise<readonly StoredObject[]> {
    const query = {
      'list-type': '2',
      prefix: this.#prefix + prefix,
      ...(after === undefined ? {} : { 'start-after': this.#prefix + after }),
    };
    const action = `list ${prefix}* in ${this.name}`;
    return this.#requests.send({ action, method: 'GET', query }, async (answer) =>
      elementsIn(await text(answer), 'Contents').map((object) => ({
        key: (textIn(object, 'Key') ?? '').slice(this.#prefix.length),
        bytes: Number(textIn(object, 'Size')),
      })),
    );
  }

  close(): void {
    this.#requests.close();
  }

  #keyOf(key: string): string {
    assertObjectKey(key);
    return this.#prefix + key;
  }
}

/** Consumes the response so that the connection can be reused. */
async function drain(answer: IncomingMessage): Promise<void> {
  await buffer(answer);
}

/** Reads the response body. If given, `into` must be large enough for it. */
async function readWhole(answer: IncomingMessage, into?: Uint8Array): Promise<Uint8Array> {
  const told = answer.headers['content-length'];
  // A proxy may omit Content-Length.
  if (told === undefined && into === undefined) return buffer(answer);
  const bytes = into?.subarray(0, Number(told ?? into.length)) ?? new Uint8Array(Number(told));
  let at = 0;
  for await (const chunk of answer as AsyncIterable<Uint8Array>) {
    // The request was aborted, so the caller may already have reused the buffer.
    if (answer.destroyed && !answer.complete) break;
    bytes.set(chunk, at);
    at += chunk.length;
  }
  if (told === undefined) return bytes.subarray(0, at);
  // Node reports a truncated response as an error. This check catches a wrong Content-Length.
  if (at !== bytes.length)
    throw new ObjectStoreError('UNAVAILABLE', `the response ended after ${at} of ${bytes.length} bytes`);
  return bytes;
}
