// The location and the key of a continuous backup, which `moldau serve` and `moldau restore` both take.
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock, Disk, ObjectStore, Random } from '@moldau/runtime';
import { InvalidArgumentError } from 'commander';

const MIN_KEY_LENGTH = 32;

export interface BackupLocation {
  /** A bucket URL or an absolute path. */
  readonly location: string;
  readonly endpoint: string | undefined;
  /** If true, a missing bucket is not created. */
  readonly mustExist?: boolean;
}

/** @throws ObjectStoreError */
export async function openBackupLocation(
  { location, endpoint, mustExist = false }: BackupLocation,
  deps: { readonly clock: Clock; readonly random: Random; readonly disk: Disk },
): Promise<ObjectStore> {
  if (!isBucketUrl(location)) {
    const { DirectoryObjectStore } = await import('@moldau/runtime/directory-store');
    return new DirectoryObjectStore(location, deps);
  }
  const { openBucket } = await import('@moldau/runtime/node/s3');
  return await openBucket({ ...deps, bucket: location, endpoint, mustExist });
}

export const isBucketUrl = (location: string): boolean => location.startsWith('s3://');

/** @throws InvalidArgumentError */
export function parseBackupLocation(text: string): string {
  if (isBucketUrl(text)) return text;
  if (text === '' || /^[\w+-]+:\//.test(text))
    throw new InvalidArgumentError('Expected s3://name/prefix or a directory.');
  return resolve(text);
}

/** @throws InvalidArgumentError */
export function readKeyFile(path: string): string {
  let secret: string;
  try {
    secret = readFileSync(path, 'latin1').trim();
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
  if (secret.length < MIN_KEY_LENGTH)
    throw new InvalidArgumentError(
      `The key must have at least ${MIN_KEY_LENGTH} characters. Create one with "openssl rand -hex 32".`,
    );
  return secret;
}
