// `moldau cluster verify`: checks every object that the database references, and lists unreadable offsets.
import type { Command } from 'commander';
import type { VerifyReport } from '@moldau/storage-tools/recovery';
import { localCommand, commandAction } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatByteSize, formatCount } from '../output/format.ts';
import type { View } from '../output/output.ts';
import { addBucketOptions, withClusterAndBucket, type BucketOptions } from './connection.ts';
import { checkSecurityDirectory, describeMissingSecrets, readIdentity, withNotice } from './identity.ts';

interface VerifyOptions extends BucketOptions {
  readonly data?: string;
  readonly checksums?: boolean;
}

export function addClusterVerify(parent: Command): void {
  addBucketOptions(localCommand(parent, 'verify'))
    .description(
      'Check that the database and the bucket, if there is one, have every record, and list unreadable offsets ' +
        'by partition. It changes nothing, and works on a running cluster and on a restored backup.',
    )
    .option('--checksums', 'also download all records and check their checksums')
    .option(
      '--data <dir>',
      "also check that the security directory in this directory has the cluster's CA, keys and admin password",
    )
    .action(
      commandAction<VerifyOptions>(async ({ output }, options) => {
        const { verifyCluster } = await import('@moldau/storage-tools/recovery');
        const checksums = options.checksums === true;
        const { data } = options;
        const [verified, identity, image] = await withClusterAndBucket(
          options,
          async (context) =>
            [
              await verifyCluster(context, { checksums }),
              await readIdentity(context.database),
              context.metadata.image,
            ] as const,
        );
        const fileProblems = data === undefined ? [] : await checkSecurityDirectory(data, identity, image);
        const report = { ...verified, problems: [...verified.problems, ...fileProblems] };
        const isChecked = data !== undefined && identity.ca !== undefined;
        await output.show(
          withNotice(toView(report), isChecked ? undefined : await describeMissingSecrets(identity)),
        );
        if (report.unreadable.length > 0)
          throw new CommandFailure(
            EXIT.failed,
            'Some offsets cannot be read.',
            'Check --bucket. A backup that is older than moldau.cluster.deletion.grace.ms references ' +
              'objects that have been deleted. "moldau cluster repair" skips offsets that cannot be recovered.',
          );
        return report.problems.length > 0 ? EXIT.failed : EXIT.ok;
      }),
    );
}

function toView(report: VerifyReport): View {
  const amount = (objects: number, bytes: number): string =>
    `${formatCount(objects)}, ${formatByteSize(bytes)}`;
  const numbers = ['partition', 'first', 'last'].map((head) => ({ head, align: 'right' }) as const);
  return {
    data: report,
    tables: [
      {
        fields: [
          ['partitions', formatCount(report.partitions)],
          ['records', formatByteSize(report.recordBytes)],
          ['referenced objects', amount(report.referencedObjects, report.referencedBytes)],
          ['unreferenced objects', amount(report.unreferencedObjects, report.unreferencedBytes)],
        ],
      },
      {
        title: 'Unreadable offsets',
        empty: 'None.',
        columns: ['topic', ...numbers, 'problem', 'objects'],
        rows: report.unreadable.map(({ topic, partition, firstOffset, lastOffset, problem, objects }) => [
          topic,
          partition,
          firstOffset,
          lastOffset,
          problem,
          objects.length > 1 ? `${objects[0]} and ${objects.length - 1} more` : (objects[0] ?? ''),
        ]),
      },
      ...report.problems.map((problem) => `✗ ${problem}`),
    ],
  };
}
