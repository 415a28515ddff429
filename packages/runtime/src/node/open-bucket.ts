// `s3://bucket/prefix` becomes an ObjectStore: looked for where it is, made where it is missing and may be made.
//
//   list one object --answered--------> use it
//                   --other region----> ask there
//                   --no such bucket--> make it, ask again (unless there has to be one already)
//                   --anything else---> refuse, and say what is needed
//
// Listing, and not HEAD: a HEAD is refused without a word of why, and the right to list is needed anyway.
//
// Import it only when it is needed (`await import`): Amazon's libraries take a tenth of a second and 15 MB.

import { buffer } from 'node:stream/consumers';

import { type ObjectStore, ObjectStoreError } from '../object-store.ts';
import { configuredS3 } from './s3-access.ts';
import { S3Error } from './s3-error.ts';
import { type S3Location, S3ObjectStore } from './s3-object-store.ts';
import { type S3Options, S3Requests } from './s3-requests.ts';

/** Where Amazon answers for a bucket whose region is not known: it says which one it is. */
const ANY_REGION = 'us-east-1';

/** With a `/` and a key of ours behind it, it stays below S3's 1,024 bytes. */
const MAX_PREFIX_LENGTH = 100;

export interface BucketOptions extends S3Options {
  /** `s3://name` or `s3://name/prefix`. */
  readonly bucket: string;
  /** `https://host:port` of a store that is not Amazon's. Default: `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, the profile's, or Amazon's. */
  readonly endpoint?: string | undefined;
  /** Default: `AWS_REGION`, the profile's, or where the bucket is. */
  readonly region?: string | undefined;
  /** Somebody has data in it: a missing one is refused, and not made. */
  readonly isInUse?: boolean;
}

/** @throws ObjectStoreError (rejects): `REFUSED` says what to do; `UNAVAILABLE` when the store is not reached */
export async function openBucket(options: BucketOptions): Promise<ObjectStore> {
  const configured = await configuredS3();
  const endpoint = options.endpoint ?? configured.endpoint;
  const place = parseBucket(options.bucket, endpoint);
  const region = options.region ?? configured.region ?? ANY_REGION;
  let requests = new S3Requests(urlOf(place.bucket, endpoint, region), region, options);
  try {
    const elsewhere = await findOrMake(requests, place, region, options);
    if (elsewhere !== undefined) {
      requests.close();
      requests = new S3Requests(urlOf(place.bucket, endpoint, elsewhere), elsewhere, options);
      await findOrMake(requests, place, elsewhere, options);
    }
    return new S3ObjectStore(requests, place);
  } catch (error) {
    requests.close();
    throw error;
  }
}

function parseBucket(url: string, endpoint: string | undefined): S3Location & { readonly bucket: string } {
  const [, bucket, folder = ''] =
    /^s3:\/\/([a-z\d][a-z\d.-]{1,61}[a-z\d])(?:\/([\w-][\w.-]*(?:\/[\w-][\w.-]*)*))?\/?$/.exec(url) ?? [];
  if (bucket === undefined || folder.length > MAX_PREFIX_LENGTH)
    throw new ObjectStoreError(
      'REFUSED',
      `${withoutCredentials(url)} names no bucket: it has the form s3://name or s3://name/prefix, the name with small letters, digits, hyphens and dots`,
    );
  if (endpoint !== undefined && !/^https?:\/\/[^/@]+\/?$/.test(endpoint))
    throw new ObjectStoreError(
      'REFUSED',
      'The endpoint of the object store (--s3-endpoint or AWS_ENDPOINT_URL) has the form https://host:port',
    );
  const where = endpoint === undefined ? '' : ` at ${new URL(endpoint).host}`;
  const name = `s3://${bucket}${folder === '' ? '' : `/${folder}`}${where}`;
  return { name, bucket, prefix: folder === '' ? '' : `${folder}/` };
}

/** Other programs take them in front of the name. */
const withoutCredentials = (url: string): string => url.replace(/^(\w+:\/\/)?.*@/s, '$1...@');

/** Amazon wants the bucket in the host's name, where its certificate allows it; others have it in the path. */
function urlOf(bucket: string, endpoint: string | undefined, region: string): URL {
  if (endpoint !== undefined) return new URL(`/${bucket}`, endpoint);
  const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  return new URL(bucket.includes('.') ? `https://${host}/${bucket}` : `https://${bucket}.${host}`);
}

/** Resolves when the bucket is there, or to the other region in which it is. */
async function findOrMake(
  requests: S3Requests,
  { name, prefix }: S3Location,
  region: string,
  { isInUse = false }: Pick<BucketOptions, 'isInUse'>,
): Promise<string | undefined> {
  const look = (): Promise<unknown> => {
    const query = { 'list-type': '2', 'max-keys': '1', prefix };
    return requests.send({ action: `use ${name}`, method: 'GET', query }, buffer);
  };
  try {
    await look();
  } catch (error) {
    if (!(error instanceof S3Error)) throw error;
    if (error.region !== undefined && error.region !== region) return error.region;
    if (error.s3Name !== 'NoSuchBucket') throw error;
    if (isInUse)
      throw new ObjectStoreError(
        'REFUSED',
        `Cannot use ${name}: there is no such bucket, and a new one would not have the data that is looked for. Is the name right?`,
      );
    // Another process may make it at the same time.
    await make(requests, name, region).catch((refusal: unknown) =>
      look().catch(() => {
        throw refusal;
      }),
    );
  }
  return undefined;
}

async function make(requests: S3Requests, name: string, region: string): Promise<void> {
  const place = `<LocationConstraint>${region}</LocationConstraint>`;
  const body = Buffer.from(
    region === ANY_REGION
      ? ''
      : `<CreateBucketConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${place}</CreateBucketConfiguration>`,
  );
  const headers = { 'content-length': String(body.length) };
  const action = `use ${name}: there is no such bucket, and it cannot be made`;
  await requests.send({ action, method: 'PUT', headers, body: [body] }, buffer);
}
