// Opens the store of a table from one URL:
//
//   archive, /mnt/archive                          DirectoryStore
//   webhdfs://nn1:9870,nn2:9870/archive            WebHdfsStore. swebhdfs:// uses HTTPS.
//   swebhdfs://knox:8443/gateway/x/webhdfs/v1/dir  WebHdfsStore, through a gateway
//   s3://name/prefix, gs://..., az://...           BucketStore
//
// Invariants:
// - `list()` and `read()` write nothing, and create no bucket or directory.
// - Every operational error is a RetriableError or a ConnectorFailure that names the config.

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { TableStore } from '@moldau/archive-format/table-store';
import { MissingBucketError, type ObjectStore, ObjectStoreError, probeObjectStore } from '@moldau/runtime';
import { bucketScheme, parseBucketUrl } from '@moldau/runtime/bucket-url';
import { type ConnectorContext, ConnectorFailure, RetriableError } from '../api/connector.ts';
import type { WorkerCredentials } from '../api/connector.ts';
import { important, nonEmptyString, optional, type ParsedConfig, secret, url } from '../config/config-def.ts';
import { AccessError } from '../toolkit/access-error.ts';
import { ConfinedDisk } from '../toolkit/allowed-files.ts';
import {
  CA_CONFIG_DEF,
  caHint,
  createTransport,
  DIRECT_TRANSPORT,
  loadCa,
  validateTransportConfig,
} from '../toolkit/http-client.ts';
import { asSentence } from '../toolkit/retry.ts';
import { BucketStore, PROBE_DIRECTORY } from './bucket-store.ts';
import { classify, DirectoryStore, type FileStore, requireWritable } from './file-store.ts';
import {
  DEFAULT_HDFS_TIMEOUT_MS,
  findKeytabEndpoints,
  HDFS_CREDENTIALS_CONFIG_DEF,
} from './web-hdfs-client.ts';
import { WebHdfsStore } from './web-hdfs-store.ts';

export interface OpenedStore {
  readonly store: TableStore & Pick<FileStore, 'listTree'>;
  /** Returns the URL that readers such as Spark use, without a trailing slash. */
  location(): Promise<string>;
  /** Throws unless the store can be written. It leaves nothing behind. */
  checkWritable(): Promise<void>;
  /** The absolute path of a store that is a directory. */
  readonly localDirectory?: string;
  close(): Promise<void>;
}

export const STORE_CONFIG_DEF = {
  url: {
    ...important(
      nonEmptyString(
        'a directory, webhdfs://host:port/path with commas between NameNodes, swebhdfs:// for HTTPS, s3://name/prefix, gs://name/prefix or az://container/prefix',
        { default: 'archive' },
      ),
    ),
    localPaths: {
      writes: true,
      extract: (value: unknown) => (findScheme(String(value)) === undefined ? [String(value)] : []),
    },
  },
  ...HDFS_CREDENTIALS_CONFIG_DEF,
  'store.url': optional(url('for s3://, the endpoint of an S3-compatible store')),
  'aws.access.key.id': optional(
    nonEmptyString('for s3://, the access key id. Default: the AWS credential provider chain'),
  ),
  'aws.secret.access.key': optional(secret(nonEmptyString('for s3://, the secret access key'))),
  'bucket.credentials': optional(
    secret(
      nonEmptyString(
        "the JSON key of a service account for gs://, or a connection string for az://. Default: the worker's credentials",
      ),
    ),
  ),
  ...CA_CONFIG_DEF,
};

type StoreConfig = ParsedConfig<typeof STORE_CONFIG_DEF>;
type StoreContext = Pick<
  ConnectorContext<typeof STORE_CONFIG_DEF>,
  'config' | 'clock' | 'random' | 'logger' | 'allowedPaths'
>;

interface HdfsUrl {
  /** The base URL of each NameNode. */
  readonly urls: readonly string[];
  readonly directory: string;
  /** The URL with only the first NameNode, which Hadoop's own client accepts. */
  readonly firstUrl: string;
}

const HDFS_CONFIGS = Object.keys(HDFS_CREDENTIALS_CONFIG_DEF);
const CA_CONFIGS = Object.keys(CA_CONFIG_DEF);
/** The configs that each scheme uses besides `url`. */
const SCHEME_CONFIGS: ReadonlyMap<string, readonly string[]> = new Map([
  ['webhdfs', HDFS_CONFIGS],
  ['swebhdfs', [...HDFS_CONFIGS, ...CA_CONFIGS]],
  ['s3', ['store.url', 'aws.access.key.id', 'aws.secret.access.key', ...CA_CONFIGS]],
  ['gs', ['bucket.credentials', ...CA_CONFIGS]],
  ['az', ['bucket.credentials', ...CA_CONFIGS]],
]);

const HDFS_URL = /^(s?)webhdfs:\/\/([^/]+)((?:\/[^/]+)*?\/webhdfs\/v1(?=\/))?((?:\/[^/]+)+)\/?$/;
const HOST_AND_PORT = /^(?:[\w.-]+|\[[\da-f:]+\])(:\d+)?$/i;
/** Readers disagree on whether a location is percent-encoded, and HDFS rejects a colon and a dot segment. */
const INVALID_HDFS_PATH = /[?#%:\p{Cc}]|\/\.\.?(?:\/|$)/u;

/** Opens the store of a config that `checkStoreConfig()` accepts. It connects on first use. */
export function openStore(context: StoreContext): OpenedStore {
  return open(context, false);
}

/**
 * Opens a store with the credentials of this process: those of the cloud providers' tools, HADOOP_USER_NAME,
 * or the Kerberos ticket cache.
 *
 * @throws ConnectorFailure if the URL is invalid
 */
export function openStoreFromUrl(
  storeUrl: string,
  options: Pick<StoreContext, 'clock' | 'random' | 'logger'>,
): OpenedStore {
  const config = { url: storeUrl } as StoreConfig;
  const [error] = checkStoreConfig(config);
  if (error !== undefined) throw new ConnectorFailure(error);
  return open({ ...options, config, allowedPaths: undefined }, true);
}

/** Returns one message per error. No message quotes credentials that the URL contains. */
export function checkStoreConfig(config: StoreConfig): string[] {
  const scheme = findScheme(config.url);
  const urlError = scheme === undefined ? undefined : checkUrl(config.url, scheme);
  if (urlError !== undefined) return [urlError];
  const used = ['url', ...(SCHEME_CONFIGS.get(scheme ?? '') ?? [])];
  const isSet = (name: string): boolean => config[name as keyof StoreConfig] !== undefined;
  const kind = scheme === undefined ? 'a directory' : `a ${scheme}:// URL`;
  const errors = Object.keys(STORE_CONFIG_DEF)
    .filter((name) => isSet(name) && !used.includes(name))
    .map((name) => `"${name}" has no effect, because "url" is ${kind}. Remove it.`);
  if (errors.length > 0) return errors;
  if (isSet('aws.access.key.id') !== isSet('aws.secret.access.key'))
    errors.push('Set both "aws.access.key.id" and "aws.secret.access.key", or neither.');
  if (isSet('connection.password') && !isSet('connection.username'))
    errors.push('"connection.password" needs "connection.username".');
  return [...errors, ...validateTransportConfig(DIRECT_TRANSPORT, config)];
}

/** Implements `SinkDefinition.workerCredentialsEndpoint`. */
export function storeCredentialsEndpoint(config: StoreConfig): string | WorkerCredentials | undefined {
  const hdfsUrl = parseHdfsUrl(config.url);
  if (hdfsUrl !== undefined) return findKeytabEndpoints('url', hdfsUrl.urls, config);
  const scheme = bucketScheme(config.url);
  if (scheme === undefined) return undefined;
  if (scheme === 's3') return config['aws.access.key.id'] === undefined ? 'store.url' : undefined;
  return config['bucket.credentials'] === undefined ? 'bucket.credentials' : undefined;
}

function open(context: StoreContext, usesTicketCache: boolean): OpenedStore {
  const hdfsUrl = parseHdfsUrl(context.config.url);
  if (hdfsUrl !== undefined) return openHdfs(context, hdfsUrl, usesTicketCache);
  return bucketScheme(context.config.url) === undefined ? openDirectory(context) : openLazyBucket(context);
}

function openDirectory({ config, allowedPaths }: StoreContext): OpenedStore {
  const directory = resolve(config.url);
  const disk = new ConfinedDisk(directory, allowedPaths);
  const files = new DirectoryStore(disk, directory);
  const fail = (error: unknown): never => rethrowWithHint(error, 'Check "url".');
  return {
    store: {
      list: (path) => files.list(path).catch(fail),
      async *listTree(path) {
        yield* await listAll(files, path).catch(fail);
      },
      read: (path) => files.read(path).catch(fail),
      write: (path, content) => files.write(path, content).catch(fail),
      claim: (path, content) => files.claim(path, content).catch(fail),
      remove: (paths) => files.remove(paths).catch(fail),
    },
    // Hadoop's Path class takes a percent sign literally.
    location: async () => decodeURIComponent(pathToFileURL(directory).href),
    async checkWritable() {
      // This checks the symbolic links on the way to the directory against the allowlist.
      await disk.exists(directory).catch(fail);
      await requireWritable(directory, 'url');
    },
    localDirectory: directory,
    close: async () => {},
  };
}

function openHdfs(
  { config, allowedPaths }: StoreContext,
  { urls, directory, firstUrl }: HdfsUrl,
  usesTicketCache: boolean,
): OpenedStore {
  const transport = createTransport(DIRECT_TRANSPORT, config, allowedPaths);
  const store = new WebHdfsStore({
    urls,
    directory,
    directoryConfig: 'url',
    credentials: config,
    usesTicketCache,
    endpoint: { configKey: 'url', timeoutMs: DEFAULT_HDFS_TIMEOUT_MS, transport },
  });
  return {
    store,
    async location() {
      const address = await store.findRpcAddress();
      // The address of one NameNode of several would change with a failover. A nameservice has no port.
      const isStable = address !== undefined && (urls.length === 1 || !/:\d+$/.test(address));
      return isStable ? `hdfs://${address}${directory}` : firstUrl;
    },
    checkWritable: () => store.checkWritable(),
    close: async () => {},
  };
}

function openLazyBucket({ config, clock, random, allowedPaths }: StoreContext): OpenedStore {
  const { name, scheme } = parseBucketUrl(config.url);
  const { 'aws.access.key.id': accessKeyId, 'aws.secret.access.key': secretAccessKey } = config;
  const configs =
    scheme === 's3'
      ? '"url", "store.url", "aws.access.key.id" and "aws.secret.access.key"'
      : '"url" and "bucket.credentials"';
  const fail = (error: unknown): never => rethrowWithHint(error, `Check ${configs}.`);
  const connect = async (mustExist: boolean): Promise<ObjectStore> => {
    const { openBucket } = await import('@moldau/runtime/node/buckets');
    return await openBucket({
      bucket: config.url,
      endpoint: config['store.url'],
      secret: config['bucket.credentials'],
      ...(accessKeyId !== undefined && { credentials: { accessKeyId, secretAccessKey: secretAccessKey! } }),
      ca: await loadCa(config, allowedPaths),
      // A file cannot be split, so a slow connection needs more time for it.
      timeoutGrowth: 4,
      mustExist,
      clock,
      random,
    });
  };
  const probe = (bucket: ObjectStore): Promise<void> =>
    probeObjectStore(bucket, { clock, random }, { directory: PROBE_DIRECTORY });
  let reader: Promise<ObjectStore> | undefined;
  let writer: Promise<ObjectStore> | undefined;
  /** Resolves to undefined if the bucket is missing. The first write creates it. */
  const findBucket = (): Promise<ObjectStore | undefined> =>
    (reader ??= connect(true)).catch((error: unknown) => {
      reader = undefined;
      return error instanceof MissingBucketError ? undefined : fail(error);
    });
  const connectAndProbe = async (): Promise<ObjectStore> => {
    const bucket = await connect(false);
    try {
      await probe(bucket);
      return bucket;
    } catch (error) {
      bucket.close();
      throw error;
    }
  };
  const read = async <T>(work: (files: BucketStore) => Promise<T>): Promise<T | undefined> => {
    const bucket = await findBucket();
    return bucket && (await work(new BucketStore(undefined, bucket)).catch(fail));
  };
  const write = async <T>(work: (files: BucketStore) => Promise<T>): Promise<T> => {
    const bucket = await (writer ??= connectAndProbe()).catch((error: unknown) => {
      writer = undefined;
      return fail(error);
    });
    return await work(new BucketStore(undefined, bucket)).catch(fail);
  };
  return {
    store: {
      list: async (path) => (await read((files) => files.list(path))) ?? [],
      async *listTree(path) {
        yield* (await read((files) => listAll(files, path))) ?? [];
      },
      read: (path) => read((files) => files.read(path)),
      write: (path, content) => write((files) => files.write(path, content)),
      claim: (path, content) => write((files) => files.claim(path, content)),
      remove: (paths) => write((files) => files.remove(paths)),
    },
    location: async () => name,
    async checkWritable() {
      const bucket = await findBucket();
      if (bucket !== undefined) await probe(bucket).catch(fail);
    },
    async close() {
      for (const bucket of [reader, writer]) (await bucket?.catch(() => undefined))?.close();
    },
  };
}

async function listAll(files: FileStore, directory: string): Promise<string[]> {
  const paths: string[] = [];
  for await (const path of files.listTree(directory)) paths.push(path);
  return paths;
}

function rethrowWithHint(cause: unknown, hint: string): never {
  const error = classify(cause);
  const Failure = [AccessError, RetriableError, ConnectorFailure].find((type) => error instanceof type);
  if (Failure === undefined) throw error;
  throw new Failure(`${asSentence((error as Error).message + caHint(cause))} ${hint}`, { cause });
}

/** Returns undefined for a path. A drive letter is no scheme. */
function findScheme(location: string): string | undefined {
  return /^([\w+-]{2,}):\/\//.exec(location)?.[1];
}

function checkUrl(location: string, scheme: string): string | undefined {
  if (/^[^/]*\/\/[^/]*@/.test(location))
    return '"url" must not contain credentials. Put them in their own configs.';
  if (scheme === 'hdfs')
    return '"url" has the RPC address of HDFS. Use that of WebHDFS, such as webhdfs://namenode:9870/archive.';
  if (!SCHEME_CONFIGS.has(scheme))
    return '"url" must be a directory, or start with webhdfs://, swebhdfs://, s3://, gs:// or az://.';
  if (bucketScheme(location) === undefined)
    return parseHdfsUrl(location) === undefined
      ? `"url" must have the form ${scheme}://host:port/path, or ${scheme}://host1:port,host2:port/path.`
      : undefined;
  try {
    parseBucketUrl(location);
    return undefined;
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error;
    return `"url" is invalid. ${error.message}`;
  }
}

function parseHdfsUrl(location: string): HdfsUrl | undefined {
  const [, secure, authority, prefix, directory] = HDFS_URL.exec(location) ?? [];
  if (directory === undefined || INVALID_HDFS_PATH.test(`${prefix ?? ''}${directory}`)) return undefined;
  const hosts: string[] = [];
  for (const host of authority!.split(',')) {
    const match = HOST_AND_PORT.exec(host);
    if (match === null || !URL.canParse(`http://${host}`)) return undefined;
    hosts.push(match[1] === undefined ? `${host}:${secure === '' ? 9870 : 9871}` : host);
  }
  return {
    urls: hosts.map((host) => `http${secure}://${host}${prefix ?? '/webhdfs/v1'}`),
    directory,
    firstUrl: `${secure}webhdfs://${hosts[0]}${prefix ?? ''}${directory}`,
  };
}
