// Sink `hdfs`: writes an archive to HDFS.

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { Archive } from '../../archive/archive.ts';
import { createArchivePlan } from '../../archive/archive-plan.ts';
import { ARCHIVE_CONFIG_DEF, ARCHIVE_SINK } from '../../archive/archive-settings.ts';
import { defineSink } from '../../connector.ts';
import { optional, secret, nonEmptyString, url, integer, writablePath } from '../../settings/setting.ts';
import { probeDestination } from '../../sink/first-look.ts';
import { basicAuthHeader } from '../http-request.ts';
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
  aliases: [
    'io.confluent.connect.hdfs.HdfsSinkConnector',
    'io.confluent.connect.hdfs3.Hdfs3SinkConnector',
  ],
  config: {
    'hdfs.url': {
      ...WEBHDFS_URL,
      kind: 'a WebHDFS address such as http://namenode:9870, or hdfs://namenode:8020',
      parse: (value: string) => (RPC_URL.test(value) ? value : WEBHDFS_URL.parse(value)),
    },
    'hadoop.user': optional(nonEmptyString('the user that owns the files')),
    'delegation.token': optional(secret(nonEmptyString('a Hadoop delegation token'))),
    'connection.username': optional(nonEmptyString('the user name for Knox')),
    'connection.password': optional(secret(nonEmptyString('the password for Knox'))),
    'topics.dir': nonEmptyString('the directory of the archive', { default: '/topics' }),
    'staging.dir': writablePath(
      nonEmptyString('the local directory for files that are still being written', {
        default: join(tmpdir(), 'moldau-connect'),
      }),
    ),
    'read.timeout.ms': integer('the timeout of a request, including the upload of one file', {
      default: 120_000,
      min: 1,
    }),
    'store.url': optional(nonEmptyString('used if hdfs.url is not set')),
    ...ARCHIVE_CONFIG_DEF,
  },
  defaults: (raw) => ({ ...ARCHIVE_SINK.defaults(raw), 'hdfs.url': raw['store.url'] }),
  warnings(config) {
    const { 'hdfs.url': address, 'store.url': other = address } = config;
    const warnings = [...ARCHIVE_SINK.warnings(config)];
    if (RPC_URL.test(address))
      warnings.push(
        `${address} is an RPC address, so WebHDFS at ${webHdfsUrl(address)} is used. Set "hdfs.url" to an http:// address to change that.`,
      );
    if (other !== address) warnings.push('"store.url" has no effect: "hdfs.url" is set.');
    return warnings;
  },
  ignoredConfigs: {
    ...ARCHIVE_SINK.ignoredConfigs,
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
  check(config, raw) {
    const placeholder = /\$\{.*?\}/.exec(config['topics.dir'])?.[0];
    return [
      ...ARCHIVE_SINK.check(config, raw),
      ...(placeholder === undefined
        ? []
        : [`"topics.dir" has the placeholder ${placeholder}, which is not supported.`]),
    ];
  },
  async open({ config, clock, random, log }) {
    const user = config['hadoop.user'];
    const token = config['delegation.token'];
    const baseUrl = webHdfsUrl(config['hdfs.url']);
    const store = new WebHdfsStore({
      url: /\/webhdfs\/v\d+$/.test(baseUrl) ? baseUrl : `${baseUrl}/webhdfs/v1`,
      directory: `/${config['topics.dir'].replaceAll(/^\/+|\/+$/g, '')}`,
      authParams: {
        ...(user === undefined ? {} : { 'user.name': user }),
        ...(token === undefined ? {} : { delegation: token }),
      },
      endpoint: {
        displayName: 'HDFS',
        configKey: 'hdfs.url',
        timeoutMs: config['read.timeout.ms'],
        headers: basicAuthHeader(config['connection.username'], config['connection.password']),
      },
    });
    await probeDestination(() => store.list('_moldau'), log);
    return new Archive({
      store: () => store,
      stagingParent: config['staging.dir'],
      disk: new NodeDisk(),
      clock,
      newId: randomUUID,
      ...(await createArchivePlan(config, { clock, random })),
    });
  },
});
