// Opens `s3://bucket/prefix` as an ObjectStore. Discovers the region and creates the bucket if it is missing.
//
//   list one object --success---------> use the bucket
//                   --other region----> retry in that region
//                   --no such bucket--> create it (unless `mustExist` is set)
//                   --other error-----> fail with an actionable message
//
// We probe with a list request because a HEAD error has no body that explains it, and we need list permission
// anyway.
//
// Import this module lazily (`await import`). The AWS libraries take 100 ms and 15 MB to load.

import { buffer } from 'node:stream/consumers';

import { type ObjectStore, ObjectStoreError } from '../object-store.ts';
import { configuredS3 } from './s3-access.ts';
import { S3Error } from './s3-error.ts';
import { type S3Location, S3ObjectStore } from './s3-object-store.ts';
import { type S3Options, S3Requests } from './s3-requests.ts';

/**
 * The region to try when none is configured. Amazon S3 responds there with the actual region of the bucket.
 */
const ANY_REGION = 'us-east-1';

/** Keeps the prefix, a `/` and our longest key below the S3 key limit of 1,024 bytes. */
const MAX_PREFIX_LENGTH = 100;

export interface BucketOptions extends S3Options {
  /** `s3://name` or `s3://name/prefix`. */
  readonly bucket: string;
  /**
   * The `https://host:port` of an S3-compatible service. Defaults to `AWS_ENDPOINT_URL_S3`,
   * `AWS_ENDPOINT_URL`, the AWS profile or Amazon S3, in that order.
   */
  readonly endpoint?: string | undefined;
  /** Defaults to `AWS_REGION`, the AWS profile or the region that the bucket reports, in that order. */
  readonly region?: string | undefined;
  /** Fails instead of creating a missing bucket. Set it when the bucket is expected to contain data. */
  readonly isInUse?: boolean;
}

/**
 * @throws ObjectStoreError with code `REFUSED` for a configuration error, or `UNAVAILABLE` if object storage
 *   is unreachable
 */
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
      `${withoutCredentials(url)} is not a valid bucket URL. Use s3://name or s3://name/prefix. The ` + 'name may contain lowercase letters, digits, hyphens and dots.',
    );
  if (endpoint !== undefined && !/^https?:\/\/[^/@]+\/?$/.test(endpoint))
    throw new ObjectStoreError(
      'REFUSED',
      'The object storage endpoint (--s3-endpoint or AWS_ENDPOINT_URL) must have the form https://host:port',
    );
  const where = endpoint === undefined ? '' : ` at ${new URL(endpoint).host}`;
  const name = `s3://${bucket}${folder === '' ? '' : `/${folder}`}${where}`;
  return { name, bucket, prefix: folder === '' ? '' : `${folder}/` };
}

/** Hides credentials, which some other tools accept before the bucket name. */
const withoutCredentials = (url: string): string => url.replace(/^(\w+:\/\/)?.*@/s, '$1...@');

/**
 * Uses virtual-hosted style for Amazon S3, unless dots in the name would break certificate validation. Uses
 * path style for other services.
 */
function urlOf(bucket: string, endpoint: string | undefined, region: string): URL {
  if (endpoint !== undefined) return new URL(`/${bucket}`, endpoint);
  const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  return new URL(bucket.includes('.') ? `https://${host}/${bucket}` : `https://${bucket}.${host}`);
}

/** Resolves to undefined once the bucket exists, or to its region if that differs from `region`. */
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
        `Cannot use ${name}: there is no such bucket. It should already contain data, so it was not ` + 'created. Check the bucket name.',
      );
    // Another process may be creating the bucket concurrently.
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
  const action = `use ${name}: there is no such bucket, and it cannot be created`;
  await requests.send({ action, method: 'PUT', headers, body: [body] }, buffer);
}
