// `moldau topics list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { isPattern, globToRegExp } from './topic-arguments.ts';

export function addTopicsList(parent: Command): void {
  clientCommand(parent, 'list [pattern]')
    .description(
      'List all topics, or those whose name matches a pattern (orders-*) or contains the given text.',
    )
    .option('-i, --internal', 'include internal topics')
    .option('-q, --quiet', 'print names only')
    .action(
      commandAction<{ internal?: boolean; quiet?: boolean }>(
        async (context, options, pattern: string | undefined) => {
          const admin = await context.admin();
          const all = await admin.topics.list({ ...context.call, internal: options.internal === true });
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
                  'replicas',
                  { head: 'id', align: 'right' },
                ],
                rows: topics.map(({ name, partitions, replicationFactor, id }) => [
                  name,
                  partitions,
                  replicationFactor,
                  id,
                ]),
                empty:
                  pattern === undefined
                    ? 'There are no topics yet. Create one with "moldau topics create".'
                    : `No topic matches ${pattern}.`,
              },
            ],
          });
        },
      ),
    );
}
