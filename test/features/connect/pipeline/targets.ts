// The pipeline's destinations: each one's connector config and how to read back what it stored.
import { openBucket } from '@moldau/runtime/node/s3';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { Client } from 'pg';
import type { ServiceName } from '../../../harness/killable-service.ts';

/** File contents by name. */
type Files = ReadonlyMap<string, Uint8Array>;

/** What a destination stored: the click numbers, including duplicates, or files. */
type StoredData = { readonly numbers: readonly number[] } | { readonly files: Files };

export interface Target {
  readonly service: ServiceName;
  readonly config: (port: number, directory: string) => Readonly<Record<string, unknown>>;
  readonly read: (port: number) => Promise<StoredData>;
  /** For file destinations: the format used with `--foreign`. */
  readonly binaryFormat?: 'avro' | 'parquet';
}

const PAGE_SIZE = 10_000;
const ROTATION_CONFIG = { 'flush.size': 5000, 'rotate.interval.ms': 3000 };
const BUCKET_CREDENTIALS = { 'aws.access.key.id': 'access', 'aws.secret.access.key': 'secretsecret' };

export const TARGETS: Readonly<Record<string, Target>> = {
  index: {
    service: 'opensearch',
    config: (port) => ({
      'connector.class': 'search',
      'connection.url': `http://127.0.0.1:${port}`,
      'key.ignore': true,
    }),
    read: async (port) => ({ numbers: await searchAll(`http://127.0.0.1:${port}/clicks`) }),
  },
  archive: {
    service: 'hdfs',
    binaryFormat: 'avro',
    config: (port, directory) => ({
      'connector.class': 'hdfs',
      'hdfs.url': `http://127.0.0.1:${port}`,
      'hadoop.user': 'root',
      'staging.dir': `${directory}/hdfs`,
      ...ROTATION_CONFIG,
    }),
    async read(port) {
      const url = `http://127.0.0.1:${port}/webhdfs/v1/topics/clicks`;
      const listed = (await (await fetch(`${url}?op=LISTSTATUS&user.name=root`)).json()) as {
        FileStatuses: { FileStatus: { pathSuffix: string }[] };
      };
      const files = new Map<string, Uint8Array>();
      for (const { pathSuffix: name } of listed.FileStatuses.FileStatus) {
        const file = await fetch(`${url}/${encodeURIComponent(name)}?op=OPEN&user.name=root`);
        files.set(name, new Uint8Array(await file.arrayBuffer()));
      }
      return { files };
    },
  },
  bucket: {
    service: 's3',
    binaryFormat: 'parquet',
    config: (port, directory) => ({
      'connector.class': 's3',
      's3.bucket.name': 'test',
      'store.url': `http://127.0.0.1:${port}`,
      'staging.dir': `${directory}/s3`,
      ...BUCKET_CREDENTIALS,
      ...ROTATION_CONFIG,
    }),
    async read(port) {
      const store = await openBucket({
        bucket: 's3://test/topics',
        endpoint: `http://127.0.0.1:${port}`,
        credentials: { accessKeyId: 'access', secretAccessKey: 'secretsecret' },
        clock: new NodeClock(),
        random: new NodeRandom(),
      });
      const files = new Map<string, Uint8Array>();
      for (const { key } of await store.list('clicks/'))
        files.set(key.slice('clicks/'.length), await store.get(key));
      store.close();
      return { files };
    },
  },
  table: {
    service: 'postgres',
    config: (port) => ({
      'connector.class': 'postgres',
      'connection.url': `postgres://127.0.0.1:${port}/postgres`,
      'connection.user': 'postgres',
      'auto.create': true,
    }),
    async read(port) {
      const client = new Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
      await client.connect();
      const { rows } = await client.query<{ n: number }>('select n::int from clicks');
      await client.end();
      return { numbers: rows.map(({ n }) => n) };
    },
  },
};

async function searchAll(index: string): Promise<readonly number[]> {
  await fetch(`${index}/_refresh`, { method: 'POST' });
  const numbers: number[] = [];
  // Sort by ID as a tiebreaker, so that paging skips no document with a duplicate number.
  for (let after: unknown; ;) {
    const query = {
      size: PAGE_SIZE,
      _source: ['n'],
      sort: ['n', '_id'],
      ...(after === undefined ? {} : { search_after: after }),
    };
    const response = await fetch(`${index}/_search`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(query),
    });
    if (!response.ok)
      throw new Error(`the search engine returned ${response.status}: ${await response.text()}`);
    const { hits } = (await response.json()) as {
      hits: { hits: { _source: { n: number }; sort: unknown }[] };
    };
    for (const { _source } of hits.hits) numbers.push(_source.n);
    if (hits.hits.length < PAGE_SIZE) return numbers;
    after = hits.hits.at(-1)!.sort;
  }
}
