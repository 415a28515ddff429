// An in-memory schema registry for tests. It implements the part of Confluent's API that the converters use.

import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

interface Reference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

interface StoredSchema {
  readonly id: number;
  readonly subject: string;
  readonly version: number;
  readonly schema: string;
  readonly schemaType?: string;
  readonly references?: readonly Reference[];
}

export interface TestRegistry extends AsyncDisposable {
  readonly url: string;
  readonly subjects: readonly string[];
  /** The number of requests received. */
  readonly requests: number;
  /** If not 200, every request fails with this status. */
  status: number;
  /** Registers a schema and returns its id. */
  add(subject: string, type: string, schema: string, references?: readonly Reference[]): number;
}

export async function startTestRegistry({
  credentials,
}: { readonly credentials?: string } = {}): Promise<TestRegistry> {
  const all: StoredSchema[] = [];
  let requests = 0;
  let status = 200;
  const add: TestRegistry['add'] = (subject, type, schema, references = []) => {
    const same = all.find((item) => item.schema === schema);
    const id = same?.id ?? all.length + 1;
    const version = all.filter((item) => item.subject === subject).length + 1;
    const kind = type === 'AVRO' ? {} : { schemaType: type };
    all.push({ id, subject, version, schema, ...kind, ...(references.length === 0 ? {} : { references }) });
    return id;
  };
  const find = async (request: IncomingMessage): Promise<object | undefined> => {
    const [path = ''] = request.url!.split('?');
    const [kind, name = '', last, version] = path.split('/').slice(1).map(decodeURIComponent);
    if (kind === 'schemas') return all.find(({ id }) => id === Number(last));
    if (request.method === 'POST') {
      const { schema, schemaType = 'AVRO' } = (await json(request)) as StoredSchema;
      return { id: add(name, schemaType, schema) };
    }
    const versions = all.filter(({ subject }) => subject === name);
    return version === 'latest' ? versions.at(-1) : versions.find((item) => item.version === Number(version));
  };
  const server = createServer((request, response) => {
    requests++;
    const allowed =
      credentials === undefined ||
      request.headers.authorization === `Basic ${Buffer.from(credentials).toString('base64')}`;
    const respond = (status: number, body: object): void =>
      void response
        .writeHead(status, { 'content-type': 'application/vnd.schemaregistry.v1+json' })
        .end(JSON.stringify(body));
    if (!allowed) return respond(401, { error_code: 401, message: 'Unauthorized' });
    if (status !== 200) return respond(status, { error_code: 50_001, message: 'Error in the backend' });
    void find(request).then((found) =>
      found === undefined
        ? respond(404, { error_code: 40_403, message: 'Schema not found' })
        : respond(200, found),
    );
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    add,
    get subjects() {
      return [...new Set(all.map(({ subject }) => subject))];
    },
    get requests() {
      return requests;
    },
    get status() {
      return status;
    },
    set status(next) {
      status = next;
    },
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      server.close();
      await once(server, 'close');
    },
  };
}
