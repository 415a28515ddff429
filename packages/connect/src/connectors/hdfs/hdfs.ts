// Sink `hdfs`: an archive in Hadoop's file system.

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { Archive } from '../../archive/archive.ts';
import {
  ARCHIVE_SETTINGS,
  ARCHIVE_WITHOUT_EFFECT,
  archivePlan,
  archiveProblems,
} from '../../archive/archive-settings.ts';
import { defineSink } from '../../connector.ts';
import { optional, secret, text, url, whole, writablePath } from '../../settings/setting.ts';
import { firstLook } from '../../sink/first-look.ts';
import { basicLogin } from '../http-request.ts';
import { WebHdfsStore } from './webhdfs-store.ts';

export const hdfs = defineSink({
  name: 'hdfs',
  knowsOffsets: true,
  doc: 'keeps records in files of HDFS, each exactly once',
  otherNames: [
    'io.confluent.connect.hdfs.HdfsSinkConnector',
    'io.confluent.connect.hdfs3.Hdfs3SinkConnector',
  ],
  settings: {
    'hdfs.url': {
      ...url(
        "where the namenode speaks WebHDFS, such as http://namenode:9870; or Knox's address with its prefix",
      ),
      kind: "WebHDFS's address, such as http://namenode:9870 (the namenode's web page is there, too)",
    },
    'hadoop.user': optional(text('as whom files are written')),
    'delegation.token': optional(secret(text('a token of Hadoop'))),
    'connection.username': optional(text('who logs in at Knox')),
    'connection.password': optional(secret(text('and with which password'))),
    'topics.dir': text('the folder of the archive', { default: '/topics' }),
    'staging.dir': writablePath(
      text('the local directory for files that are still being written', {
        default: join(tmpdir(), 'moldau-connect'),
      }),
    ),
    'read.timeout.ms': whole('ms that an answer may take, one file included', { default: 120_000, min: 1 }),
    ...ARCHIVE_SETTINGS,
  },
  withoutEffect: { ...ARCHIVE_WITHOUT_EFFECT, 'logs.dir': 'what is to be remembered lies in _moldau' },
  check: archiveProblems,
  batchSize: (settings) => Math.min(1000, settings['flush.size']),
  async open({ settings, clock, random, tell }) {
    const user = settings['hadoop.user'];
    const token = settings['delegation.token'];
    const place = settings['hdfs.url'];
    const store = new WebHdfsStore({
      url: /\/webhdfs\/v\d+$/.test(place) ? place : `${place}/webhdfs/v1`,
      folder: `/${settings['topics.dir'].replaceAll(/^\/+|\/+$/g, '')}`,
      login: {
        ...(user === undefined ? {} : { 'user.name': user }),
        ...(token === undefined ? {} : { delegation: token }),
      },
      target: {
        called: 'HDFS',
        setting: 'hdfs.url',
        timeout: settings['read.timeout.ms'],
        headers: basicLogin(settings['connection.username'], settings['connection.password']),
      },
    });
    await firstLook(() => store.list('_moldau'), tell);
    return new Archive({
      store: () => store,
      stagingParent: settings['staging.dir'],
      disk: new NodeDisk(),
      clock,
      newId: randomUUID,
      ...(await archivePlan(settings, random)),
    });
  },
});
