// `moldau migrate`: copies all data from a data directory to a cluster, or the reverse. This file has the
// options, the progress display and the summary; the storage tools do the copying.
import { resolve } from 'node:path';
import { Option, type Command } from 'commander';
import type { MigrateProgress, MigrateReport, MigrationEndpoint } from '@moldau/storage-tools/migrate';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { copyIdentity, withNotice } from './cluster/identity.ts';
import { localCommand, commandAction } from './command/client-command.ts';
import { usageFailure } from './command/command-failure.ts';
import { formatByteSize, pluralize, formatCount } from './output/format.ts';
import type { View } from './output/output.ts';
import { Progress } from './output/progress.ts';
import type { Terminal } from './output/terminal.ts';

const POSTGRES = /^(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:\/\//;
const ANY_URL = /^[\w+:-]+:\/\//;
/** Maximum number of open log files for a data directory. */
const MAX_OPEN_FILES = 500;

interface MigrateCommandOptions {
  readonly from: string;
  readonly to: string;
  readonly bucket?: string;
  readonly s3Endpoint?: string;
}

export function addMigrate(program: Command): void {
  localCommand(program, 'migrate')
    .description(
      'Copy everything from a data directory to a cluster, or the reverse: topics and their ids, records and their offsets, committed offsets, configs, ACLs, quotas and users. ' +
        'Stop all brokers on both sides first. If the command is interrupted, run it again to resume.',
    )
    .requiredOption(
      '--from <location>',
      "source: a data directory or a cluster's PostgreSQL URL (postgres://user@host/database)",
    )
    .requiredOption(
      '--to <location>',
      'destination, in the same form; it must never have been used by a broker',
    )
    .addOption(
      new Option('--bucket <url>', "the cluster's bucket, s3://name or s3://name/prefix").env(
        'MOLDAU_BUCKET',
      ),
    )
    .option('--s3-endpoint <url>', 'the endpoint of an S3-compatible object store')
    .action(
      commandAction<MigrateCommandOptions>(async ({ output, terminal }, options) => {
        const from = await createEndpointOpener(options.from, options);
        const to = await createEndpointOpener(options.to, options);
        const report = await run(from, to, terminal);
        const location = (text: string) => (POSTGRES.test(text) ? { url: text } : { data: text });
        const notice = await copyIdentity(location(options.from), location(options.to));
        await output.show(withNotice(toView(report, options), notice));
      }),
    );
}

async function createEndpointOpener(
  location: string,
  { bucket, s3Endpoint }: MigrateCommandOptions,
): Promise<() => Promise<MigrationEndpoint>> {
  const { createLogger } = await import('@moldau/broker/logger');
  const clock = new NodeClock({ keepAlive: true });
  const common = {
    clock,
    random: new NodeRandom(),
    logger: createLogger('warn', process.stderr.isTTY, clock),
    onFatal: (reason: Error): never => {
      process.stderr.write(`moldau: ${reason.message}\n`);
      process.exit(1);
    },
  };
  if (POSTGRES.test(location)) {
    if (bucket === undefined)
      throw usageFailure('A cluster requires a bucket.', 'Specify it, for example --bucket s3://name');
    const { openClusterEndpoint } = await import('@moldau/storage-tools/migrate/cluster');
    return () => openClusterEndpoint({ ...common, postgres: location, bucket, endpoint: s3Endpoint });
  }
  // Reject any other URL. Otherwise the URL, including any password, would be used as a directory name.
  if (ANY_URL.test(location))
    throw usageFailure(
      '--from or --to is a URL, but not a PostgreSQL URL.',
      'A cluster is specified as postgres://user@host/database.',
    );
  const { localStorageEngine } = await import('@moldau/broker/local-storage');
  const { parseBrokerConfig } = await import('@moldau/broker/config');
  const { config } = parseBrokerConfig('', []);
  const directory = {
    disk: new NodeDisk(),
    dir: resolve(location),
    brokers: 1,
    maxOpenFiles: MAX_OPEN_FILES,
  };
  return () => localStorageEngine('fsync')({ ...common, ...directory, config });
}

async function run(
  from: () => Promise<MigrationEndpoint>,
  to: () => Promise<MigrationEndpoint>,
  terminal: Terminal,
): Promise<MigrateReport> {
  const { migrate } = await import('@moldau/storage-tools/migrate');
  const { parseBrokerConfig } = await import('@moldau/broker/config');
  const { config } = parseBrokerConfig('', []);
  const steps = { copied: new Progress(terminal, 'copy'), compared: new Progress(terminal, 'compare') };
  const onProgress = ({ step, partition, bytes, totalBytes }: MigrateProgress): void =>
    steps[step].update(bytes, () => ({
      text: `${formatByteSize(bytes)} of ${formatByteSize(totalBytes)}, ${partition}`,
      fraction: totalBytes === 0 ? undefined : bytes / totalBytes,
    }));
  try {
    return await migrate({ from, to, config, clock: new NodeClock({ keepAlive: true }), onProgress });
  } finally {
    for (const step of Object.values(steps)) step.clear();
  }
}

function toView(report: MigrateReport, { to }: MigrateCommandOptions): View {
  const right = { align: 'right' } as const;
  const topics = [...Map.groupBy(report.partitions, ({ topic }) => topic)];
  return {
    data: report,
    tables: [
      {
        columns: [
          { head: 'topic', shrinkTo: 20 },
          { head: 'partitions', ...right },
          { head: 'offsets', ...right },
          { head: 'size', ...right },
        ],
        rows: topics.map(([topic, partitions]) => [
          topic,
          partitions.length,
          formatCount(partitions.reduce((sum, each) => sum + each.endOffset - each.startOffset, 0)),
          formatByteSize(partitions.reduce((sum, each) => sum + each.bytes, 0)),
        ]),
      },
      `${pluralize(report.groups, 'group')} with committed offsets. Verified ` +
        `${pluralize(report.partitions.length, 'partition')}: each has the same SHA-256 on both sides ` +
        `(shown by -o json). You can now start brokers on ${POSTGRES.test(to) ? 'the cluster' : to}. ` +
        (POSTGRES.test(to) ? '' : 'To continue an earlier --backup, then run "moldau takeover". ') +
        'The source is unchanged. The configs in its config file and flags were not copied.',
    ],
  };
}
