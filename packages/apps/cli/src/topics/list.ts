// `moldau topics list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { formatTimestamp } from '../output/format.ts';
import { isPattern, globToRegExp } from './topic-arguments.ts';

export function addTopicsList(parent: Command): void {
  clientCommand(parent, 'list [pattern]')
    .description(
      'List all topics, or those whose name matches a pattern (orders-*) or contains the given text.',
    )
    .option('-i, --internal', 'include internal topics')
    .option('--deleted', 'list the deleted topics that can be brought back')
    .option('-q, --quiet', 'print names only')
    .action(
      commandAction<{ internal?: boolean; deleted?: boolean; quiet?: boolean }>(
        async (context, options, pattern: string | undefined) => {
          const admin = await context.admin();
          const all =
            options.deleted === true
              ? await admin.topics.listDeleted(context.call)
              : await admin.topics.list({ ...context.call, internal: options.internal === true });
          const matcher =
            pattern === undefined
              ? undefined
              : isPattern(pattern)
                ? globToRegExp(pattern)
                : globToRegExp(`*${pattern}*`);
          const topics = all.filter(({ name }) => matcher?.test(name) ?? true);
          if (options.quiet === true && context.output.format === 'table') {
            void context.output.write(topics.map(({ name }) => `${name}\n`).join(''));
            return;
          }
          await context.output.show({
            data: topics,
            tables: [
              {
                columns: [
                  { head: 'topic', shrinkTo: 20 },
                  'partitions',
                  options.deleted === true ? 'kept until' : 'replicas',
                  { head: 'id', align: 'right' },
                ],
                rows: topics.map((topic) => [
                  topic.name,
                  topic.partitions,
                  'purgeAt' in topic ? formatTimestamp(topic.purgeAt) : topic.replicationFactor,
                  topic.id,
                ]),
                empty:
                  pattern === undefined
                    ? options.deleted === true
                      ? 'There are no deleted topics.'
                      : 'There are no topics yet. Create one with "moldau topics create".'
                    : `No topic matches ${pattern}.`,
              },
            ],
          });
        },
      ),
    );
}
