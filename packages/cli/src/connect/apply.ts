// `moldau connect apply shop.yaml`: creates or updates connectors on a running worker, as defined in a file.

import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { readConnectFile } from './connect-file.ts';
import { openWorker, workerCommand, type WorkerOptions } from './worker-options.ts';

export function addConnectApply(parent: Command): void {
  workerCommand(parent, 'apply <file>')
    .description(
      'Create or update connectors on a running worker, as defined in a file. Connectors that are ' +
        'not in the file are left unchanged.',
    )
    .action(
      commandAction<WorkerOptions>(async (context, options, file: string) => {
        const client = openWorker(options, context.signal);
        const applied: string[] = [];
        for (const [name, config] of Object.entries(readConnectFile(file))) {
          await client.callConnector('PUT', name, '/config', joinLists(config));
          applied.push(name);
        }
        await context.output.show({
          data: { applied },
          tables: [applied.map((name) => `${name} applied`).join('\n')],
        });
      }),
    );
}

/** Converts lists to comma-separated strings, as Kafka Connect expects. */
function joinLists(config: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(
    Object.entries(config).map(([name, value]) => [name, Array.isArray(value) ? value.join(',') : value]),
  );
}
