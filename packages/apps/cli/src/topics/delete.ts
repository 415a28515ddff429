// `moldau topics delete`.

import { AdminContext, describeDeletedTopics, purgeTopic } from '@moldau/client/admin';
import type { Command } from 'commander';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatDuration, formatNames } from '../output/format.ts';
import { resolveTopics, filterExistingTopics } from './topic-arguments.ts';

export function addTopicsDelete(parent: Command): void {
  addYesOption(clientCommand(parent, 'delete <topics...>'))
    .description('Delete topics and all their records, by name or pattern (test-*).')
    .option('--purge', 'free the space at once, also of a topic that is already deleted')
    .action(
      commandAction<{ purge?: boolean }>(async (context, { purge = false }, topicArgs: string[]) => {
        const { call } = context;
        const admin = await context.admin();
        const adminContext = new AdminContext(await context.cluster());
        const names = await resolveTopics(admin, topicArgs, call);
        // If the name is in use, its earlier topic is the one that was deleted by mistake, so it stays.
        const live = new Set(purge ? (await admin.topics.list(call)).map(({ name }) => name) : names);
        const retained = purge ? await admin.topics.listDeleted(call) : [];
        const earlier = retained.filter(({ name }) => names.includes(name) && !live.has(name));
        const earlierNames = new Set(earlier.map(({ name }) => name));
        await context.confirm(async () => {
          const existing = earlier.length > 0 ? names : await filterExistingTopics(admin, names, call);
          const retentionMs = purge ? 0 : (await describeDeletedTopics(adminContext, '', call)).retentionMs;
          const remedy =
            retentionMs > 0
              ? `You can undo this for ${formatDuration(retentionMs)}.`
              : 'The broker keeps no copy.';
          return `${formatNames('topic', existing)} will be deleted with all records. ${remedy}`;
        });
        for (const topic of earlier) await purgeTopic(adminContext, topic, call);
        const results = await admin.topics.delete(
          names.filter((name) => !earlierNames.has(name)),
          { ...call, purge },
        );
        const { done, exitCode } = collectResults(context, results, (name) => `topic ${name}`);
        const deleted = [...earlierNames, ...done.map(({ item }) => item)];
        if (deleted.length === 0) return exitCode;
        const kept = new Map(
          purge
            ? []
            : (await admin.topics.listDeleted(call)).map((topic) => [
                topic.name,
                topic.purgeAt - topic.deletedAt,
              ]),
        );
        const lines = deleted.map((name) => {
          const ms = kept.get(name) ?? 0;
          return ms > 0
            ? `${name} deleted. For ${formatDuration(ms)}, "moldau topics undelete ${name}" brings it back.`
            : `${name} deleted`;
        });
        await context.output.show({ data: { deleted }, tables: [lines.join('\n')] });
        return exitCode;
      }),
    );
}
