// `moldau connect apply shop.yaml`: creates or updates the connectors of a file on a running worker.

import type { Command } from 'commander';
import { runs } from '../command/client-command.ts';
import { readConnectFile } from './connect-file.ts';
import { WorkerClient, workerCommand, type WorkerOptions } from './worker-client.ts';

export function addConnectApply(parent: Command): void {
  workerCommand(parent, 'apply <file>')
    .description(
      'Create or update the connectors of a file on a running worker. Connectors that are not in the ' + 'file are left unchanged.',
    )
    .action(
      runs<WorkerOptions>(async (context, options, file: string) => {
        const client = new WorkerClient(options, context.signal);
        const applied: string[] = [];
        for (const [name, settings] of Object.entries(readConnectFile(file))) {
          await client.ask('PUT', name, '/config', textsOf(settings));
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
function textsOf(settings: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => [name, Array.isArray(value) ? value.join(',') : value]),
  );
}
