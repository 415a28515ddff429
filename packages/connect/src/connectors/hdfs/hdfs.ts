// Sink `hdfs`: writes an archive to HDFS.

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { Archive } from '../../archive/archive.ts';
import { archivePlan } from '../../archive/archive-plan.ts';
import { ARCHIVE_SETTINGS, ARCHIVE_SINK } from '../../archive/archive-settings.ts';
import { defineSink } from '../../connector.ts';
import { optional, secret, text, url, whole, writablePath } from '../../settings/setting.ts';
import { firstLook } from '../../sink/first-look.ts';
import { basicLogin } from '../http-request.ts';
import { WebHdfsStore } from './webhdfs-store.ts';

const WEBHDFS_URL = url(
  'the WebHDFS address of the NameNode, such as http://namenode:9870, or a Knox address with its prefix. hdfs://HOST means port 9870 of that host',
);
const RPC_URL = /^hdfs:\/\/([\w.-]+)(?::\d+)?\/?$/;

/** An hdfs:// address names the RPC port, which we cannot use. Hadoop 3 serves WebHDFS on port 9870. */
const webHdfsUrl = (address: string): string => address.replace(RPC_URL, 'http://$1:9870');

export const hdfs = defineSink({
  name: 'hdfs',
  ...ARCHIVE_SINK,
  doc: 'writes records to files in HDFS, exactly once',
  otherNames: [
    'io.confluent.connect.hdfs.HdfsSinkConnector',
    'io.confluent.connect.hdfs3.Hdfs3SinkConnector',
  ],
  settings: {
    'hdfs.url': {
      ...WEBHDFS_URL,
      kind: 'a WebHDFS address such as http://namenode:9870, or hdfs://namenode:8020',
      parse: (value: string) => (RPC_URL.test(value) ? value : WEBHDFS_URL.parse(value)),
    },
    'hadoop.user': optional(text('the user that owns the files')),
    'delegation.token': optional(secret(text('a Hadoop delegation token'))),
    'connection.username': optional(text('the user name for Knox')),
    'connection.password': optional(secret(text('the password for Knox'))),
    'topics.dir': text('the directory of the archive', { default: '/topics' }),
    'staging.dir': writablePath(
      text('the local directory for files that are still being written', {
        default: join(tmpdir(), 'moldau-connect'),
      }),
    ),
    'read.timeout.ms': whole('the timeout of a request, including the upload of one file', {
      default: 120_000,
      min: 1,
    }),
    'store.url': optional(text('used if hdfs.url is not set')),
    ...ARCHIVE_SETTINGS,
  },
  defaults: (given) => ({ ...ARCHIVE_SINK.defaults(given), 'hdfs.url': given['store.url'] }),
  warnings(settings) {
    const { 'hdfs.url': address, 'store.url': other = address } = settings;
    const warnings = [...ARCHIVE_SINK.warnings(settings)];
    if (RPC_URL.test(address))
      warnings.push(
        `${address} is an RPC address, so WebHDFS at ${webHdfsUrl(address)} is used. Set "hdfs.url" to an http:// address to change that.`,
      );
    if (other !== address) warnings.push('"store.url" has no effect: "hdfs.url" is set.');
    return warnings;
  },
  withoutEffect: {
    ...ARCHIVE_SINK.withoutEffect,
    'logs.dir': 'the commit log is stored under _moldau in "topics.dir"',
    'hadoop.conf.dir': 'WebHDFS needs no Hadoop configuration',
    'hadoop.home': 'WebHDFS needs no Hadoop installation',
    'hive.': 'Hive tables are not created',
    'confluent.': 'no license is needed',
  },
  unsupported: {
    'topic.capture.groups.regex': '"topics.dir" has no placeholders',
    'connect.hdfs.': 'there is no Kerberos support. Use "delegation.token" or Knox',
  },
  mustBeOff: {
    'hive.integration': 'Hive tables are not created. Define an external table on "topics.dir"',
    'hdfs.authentication.kerberos': 'there is no Kerberos support. Use "delegation.token" or Knox',
  },
  check(settings, given) {
    const placeholder = /\$\{.*?\}/.exec(settings['topics.dir'])?.[0];
    return [
      ...ARCHIVE_SINK.check(settings, given),
      ...(placeholder === undefined
        ? []
        : [`"topics.dir" has the placeholder ${placeholder}, which is not supported.`]),
    ];
  },
  async open({ settings, clock, random, tell }) {
    const user = settings['hadoop.user'];
    const token = settings['delegation.token'];
    const place = webHdfsUrl(settings['hdfs.url']);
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
      ...(await archivePlan(settings, { clock, random })),
    });
  },
});
