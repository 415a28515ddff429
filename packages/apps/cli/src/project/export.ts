// `moldau export`: prints the project file for an existing cluster.

import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { explainError } from '../command/command-failure.ts';
import type { WorkerOptions } from '../connect/worker-options.ts';
import { createTarget, targetCommand } from './target.ts';

export function addExport(parent: Command): void {
  targetCommand(parent, 'export')
    .description('Print a project file that describes the cluster. It contains no secrets.')
    .option('--name <project>', 'export the services of this project (default: the only one)')
    .action(
      commandAction<WorkerOptions & { readonly name?: string }>(async (context, options) => {
        const [{ exportProject }, { parse }] = await Promise.all([import('@moldau/project'), import('yaml')]);
        const target = await createTarget(context, options);
        const omissions: string[] = [];
        // Many clusters have no registry or worker. That is an error only if the command names one.
        const has = async (
          section: string,
          url: string | undefined,
          probe: () => Promise<unknown>,
        ): Promise<boolean> => {
          try {
            await probe();
            return true;
          } catch (error) {
            if (url !== undefined) throw error;
            omissions.push(`The ${section} are left out. ${explainError(error).message}`);
            return false;
          }
        };
        const text = await exportProject(target, {
          name: options.name,
          schemas: await has('schemas', options.registry, async () =>
            (await target.registry()).listSubjects({ limit: 1 }),
          ),
          connectors: await has('connectors', options.worker, async () =>
            (await target.connect()).call('GET', '/connectors'),
          ),
        });
        await context.output.show({ data: parse(text), tables: [text.replace(/\n$/, '')] });
        for (const omission of omissions) context.note(omission);
      }),
    );
}
