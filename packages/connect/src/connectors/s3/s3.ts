// Sink `s3`: an archive in a bucket of Amazon S3, or of what speaks like it.

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { Archive } from '../../archive/archive.ts';
import {
  ARCHIVE_SETTINGS,
  ARCHIVE_WITHOUT_EFFECT,
  archivePlan,
  archiveProblems,
} from '../../archive/archive-settings.ts';
import { ConnectorFailure, defineSink, RetriableError } from '../../connector.ts';
import { choice, optional, secret, text, url, whole, writablePath } from '../../settings/setting.ts';
import { firstLook } from '../../sink/first-look.ts';
import { sentence } from '../../sink/patience.ts';
import { BucketStore } from './bucket-store.ts';

const CURE = 'Check "s3.bucket.name", "store.url", "aws.access.key.id" and "aws.secret.access.key".';

export const s3 = defineSink({
  name: 's3',
  knowsOffsets: true,
  doc: 'keeps records in objects of a bucket, each exactly once',
  otherNames: ['io.confluent.connect.s3.S3SinkConnector'],
  settings: {
    's3.bucket.name': text('the bucket; it is made where it is missing'),
    'topics.dir': text('the folder of the archive in it', { default: 'topics' }),
    's3.region': optional(text('where the bucket is, if it cannot be found out')),
    'store.url': optional(url("where a store answers that is not Amazon's")),
    'aws.access.key.id': optional(text("who asks; without it as Amazon's own programs find it out")),
    'aws.secret.access.key': optional(secret(text('and with which key'))),
    'staging.dir': writablePath(
      text('the local directory for files that are still being written', {
        default: join(tmpdir(), 'moldau-connect'),
      }),
    ),
    ...ARCHIVE_SETTINGS,
    's3.compression.type': choice('gzip: as gzip=true', ['none', 'gzip'], { default: 'none' }),
    // One is in memory when it is sent.
    'flush.bytes': whole('bytes after which an object ends', { default: 33_554_432, min: 1 }),
  },
  withoutEffect: {
    ...ARCHIVE_WITHOUT_EFFECT,
    's3.part.size': 'an object is written in one piece',
    'schema.compatibility': 'records with other columns go to other files',
  },
  check(settings, given) {
    const problems = [...archiveProblems(settings, given)];
    if ((settings['aws.access.key.id'] === undefined) !== (settings['aws.secret.access.key'] === undefined))
      problems.push('"aws.access.key.id" and "aws.secret.access.key" belong together: give both or none.');
    return problems;
  },
  batchSize: (settings) => Math.min(1000, settings['flush.size']),
  async open({ settings, clock, random, tell }) {
    const { openBucket } = await import('@moldau/runtime/node/open-bucket.ts');
    const [accessKeyId, secretAccessKey] = [settings['aws.access.key.id'], settings['aws.secret.access.key']];
    const folder = settings['topics.dir'].replaceAll(/^\/+|\/+$/g, '');
    const find = (): Promise<ObjectStore> =>
      openBucket({
        bucket: `s3://${settings['s3.bucket.name']}/${folder}`,
        endpoint: settings['store.url'],
        region: settings['s3.region'],
        clock,
        random,
        ...(accessKeyId === undefined
          ? {}
          : { credentials: { accessKeyId, secretAccessKey: secretAccessKey! } }),
      }).catch((error: unknown) => {
        bucket = undefined;
        if (!(error instanceof ObjectStoreError)) throw error;
        if (error.code === 'UNAVAILABLE')
          throw new RetriableError(`${error.message} ("store.url")`, { cause: error });
        throw new ConnectorFailure(`${sentence(error.message)} ${CURE}`, { cause: error });
      });
    let bucket: Promise<ObjectStore> | undefined;
    await firstLook(() => (bucket ??= find()), tell);
    const disk = new NodeDisk();
    const gzip = settings.gzip || settings['s3.compression.type'] === 'gzip';
    return new Archive({
      store: async () => new BucketStore(disk, await (bucket ??= find())),
      closeStore: async () => (await bucket)?.close(),
      stagingParent: settings['staging.dir'],
      disk,
      clock,
      newId: randomUUID,
      ...(await archivePlan({ ...settings, gzip }, random)),
    });
  },
});
