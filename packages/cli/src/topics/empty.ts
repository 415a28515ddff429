// `moldau topics empty`: deletes all current records of topics. The topics remain, and offsets are not reset.

import type { Command } from 'commander';
import { clientCommand, destructive, runs } from '../command/client-command.ts';
import { exitCodeFor } from '../command/outcomes.ts';
import { namesText } from '../output/names-text.ts';
import { chosenTopics, existingTopics } from './chosen-topics.ts';

export function addTopicsEmpty(parent: Command): void {
  destructive(clientCommand(parent, 'empty <topics...>'))
    .description('Delete all current records of topics. The topics remain, and offsets are not reset.')
    .action(
      runs(async (context, _options, given: string[]) => {
        const admin = await context.admin();
        const names = await chosenTopics(admin, given, context.call);
        await context.confirm(async () => {
          const existing = await existingTopics(admin, names, context.call);
          return `All records of ${namesText('topic', existing).replace(/^Topic/, 'topic')} will be deleted.`;
        });
        const emptied: { topic: string; partition: number; startOffset: number }[] = [];
        const errors: unknown[] = [];
        for (const name of names) {
          try {
            for (const { item, value, error } of await admin.topics.empty(name, context.call)) {
              if (error === undefined) emptied.push({ ...item, startOffset: value.startOffset });
              else {
                errors.push(error);
                context.complain(error, `${item.topic}-${item.partition}`);
              }
            }
          } catch (error) {
            errors.push(error);
            context.complain(error, `topic ${name}`);
          }
        }
        if (emptied.length > 0) {
          await context.output.show({
            data: emptied,
            tables: [
              {
                columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'start offset'],
                rows: emptied.map(({ topic, partition, startOffset }) => [topic, partition, startOffset]),
              },
            ],
          });
        }
        return exitCodeFor(emptied.length, errors);
      }),
    );
}
