// `moldau brokers log-dirs`: shows the brokers' disk usage per topic or per partition.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatByteSize } from '../output/format.ts';
import { parseNumberList } from '../command/option-values.ts';
import { expectBrokers } from './expect-brokers.ts';

export function addBrokersLogDirs(parent: Command): void {
  clientCommand(parent, 'log-dirs')
    .option('--broker <ids>', 'only these brokers, such as 0,2', parseNumberList)
    .option('--partitions', 'show each partition instead of totals per topic')
    .action(
      commandAction<{ broker?: readonly number[]; partitions?: boolean }>(async (context, options) => {
        if (options.broker !== undefined) await expectBrokers(context, options.broker);
        const admin = await context.admin();
        const results = await admin.logDirs.describe(options.broker ?? 'all', context.call);
        const { done, exitCode } = collectResults(context, results, (broker) => `broker ${broker}`);
        const right = { align: 'right' } as const;
        const directories = done.flatMap(({ item: broker, value }) =>
          value.map((dir) => ({ broker, ...dir })),
        );
        await context.output.show({
          data: directories,
          tables: [
            {
              columns: [
                'broker',
                { head: 'directory', shrinkTo: 20 },
                { head: 'replicas', ...right },
                { head: 'size', ...right },
                { head: 'free', ...right },
                'state',
              ],
              rows: directories.map(({ broker, path, replicas, usableBytes, error }) => [
                broker,
                path,
                replicas.length,
                formatByteSize(replicas.reduce((sum, { size }) => sum + size, 0)),
                usableBytes < 0 ? null : formatByteSize(usableBytes),
                error === undefined ? 'ok' : error.code,
              ]),
            },
            {
              columns: [
                'broker',
                { head: 'topic', shrinkTo: 20 },
                { head: options.partitions === true ? 'partition' : 'partitions', ...right },
                { head: 'size', ...right },
              ],
              rows: directories.flatMap(({ broker, replicas }) =>
                (options.partitions === true
                  ? replicas.map((each) => [each.topic, each.partition, each.size] as const)
                  : sumByTopic(replicas)
                )
                  .toSorted((a, b) => b[2] - a[2])
                  .map(([topic, partition, size]) => [broker, topic, partition, formatByteSize(size)]),
              ),
            },
          ],
        });
        return exitCode;
      }),
    );
}

function sumByTopic(
  replicas: readonly { readonly topic: string; readonly size: number }[],
): (readonly [string, number, number])[] {
  return [...Map.groupBy(replicas, ({ topic }) => topic)].map(
    ([topic, topicReplicas]) =>
      [topic, topicReplicas.length, topicReplicas.reduce((sum, { size }) => sum + size, 0)] as const,
  );
}
