// A program that serves the part of S3 that a cluster uses, from memory. It prints "READY PORT".
//
// The S3 store of the tests needs about 20 CPU seconds per GB, so at 50 MB/s it would fill a small machine by
// itself. This one checks no signatures and no checksums. As with S3, one request transfers 80 MB/s.
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';

const BYTES_PER_MS = 80_000;
/** Objects are stored in reused blocks, because a new page of memory costs more than a copy. */
const BLOCK_BYTES = 1024 * 1024;
const MAX_LISTED_KEYS = 1000;

interface Body {
  readonly blocks: Buffer[];
  size: number;
}

interface Reply {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly chunks: readonly Buffer[];
}

const objects = new Map<string, Body>();
const freeBlocks: Buffer[] = [];

const server = createServer({ noDelay: true, keepAliveTimeout: 0 }, (request, response) => {
  const body: Body = { blocks: [], size: 0 };
  const startMs = performance.now();
  request.on('data', (chunk: Buffer) => append(body, chunk));
  request.on('end', () => {
    const { status, headers, chunks } = handle(request, body);
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0);
    const respond = (): void => {
      response.writeHead(status, { ...headers, 'content-length': bytes }).cork();
      for (const chunk of chunks) response.write(chunk);
      response.end();
    };
    setTimeout(respond, Math.max(0, startMs + (body.size + bytes) / BYTES_PER_MS - performance.now()));
  });
});
server.listen(0, '127.0.0.1', () =>
  process.stdout.write(`READY ${(server.address() as AddressInfo).port}\n`),
);

function handle({ method, url, headers }: IncomingMessage, body: Body): Reply {
  const { pathname, searchParams } = new URL(url!, 'http://store');
  const key = decodeURIComponent(pathname).split('/').slice(2).join('/');
  if (method === 'GET') return key === '' ? list(searchParams) : get(key, headers.range);
  if (method === 'PUT') {
    if (headers['if-none-match'] === '*' && objects.has(key)) return failure(412, 'PreconditionFailed');
    objects.set(key, body);
    return { status: 200, chunks: [] };
  }
  for (const [, deleted] of Buffer.concat(body.blocks, body.size)
    .toString()
    .matchAll(/<Key>(.*?)<\/Key>/g)) {
    freeBlocks.push(...(objects.get(deleted!)?.blocks ?? []));
    objects.delete(deleted!);
  }
  return xml(200, '<DeleteResult></DeleteResult>');
}

function get(key: string, range = ''): Reply {
  const object = objects.get(key);
  if (object === undefined) return failure(404, 'NoSuchKey');
  const match = /^bytes=(\d+)-(\d+)$/.exec(range);
  if (match === null) return { status: 200, chunks: slice(object, 0, object.size) };
  const start = Number(match[1]);
  const end = Math.min(Number(match[2]) + 1, object.size);
  if (start >= end) return failure(416, 'InvalidRange');
  const headers = { 'content-range': `bytes ${start}-${end - 1}/${object.size}` };
  return { status: 206, headers, chunks: slice(object, start, end) };
}

function list(query: URLSearchParams): Reply {
  const prefix = query.get('prefix') ?? '';
  const after = query.get('start-after') ?? '';
  const contents = [...objects.keys()]
    .filter((key) => key.startsWith(prefix) && key > after)
    .sort()
    .slice(0, Number(query.get('max-keys') ?? MAX_LISTED_KEYS))
    .map((key) => `<Contents><Key>${key}</Key><Size>${objects.get(key)!.size}</Size></Contents>`);
  return xml(200, `<ListBucketResult>${contents.join('')}</ListBucketResult>`);
}

function append(body: Body, chunk: Buffer): void {
  for (let copied = 0; copied < chunk.length;) {
    const position = body.size % BLOCK_BYTES;
    if (position === 0) body.blocks.push(freeBlocks.shift() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES));
    const bytes = chunk.copy(body.blocks.at(-1)!, position, copied);
    copied += bytes;
    body.size += bytes;
  }
}

function slice({ blocks }: Body, start: number, end: number): Buffer[] {
  return blocks
    .map((block, i) =>
      block.subarray(Math.max(0, start - i * BLOCK_BYTES), Math.max(0, end - i * BLOCK_BYTES)),
    )
    .filter(({ length }) => length > 0);
}

function failure(status: number, code: string): Reply {
  return xml(status, `<Error><Code>${code}</Code></Error>`);
}

function xml(status: number, text: string): Reply {
  return { status, chunks: [Buffer.from(text)] };
}
