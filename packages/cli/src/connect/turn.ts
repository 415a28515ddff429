// `moldau connect pause`, `resume`, `stop`, `restart` and `delete`: lifecycle actions on the connectors of a
// running worker.

import type { Command } from 'commander';
import { destructive, runs } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import { namesText } from '../output/names-text.ts';
import { WorkerClient, workerCommand, type WorkerOptions } from './worker-client.ts';

interface Turn {
  readonly doc: string;
  readonly method: 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly done: string;
}

const TURNS = {
  pause: {
    doc: 'Pause connectors. Their work is not reassigned.',
    method: 'PUT',
    path: '/pause',
    done: 'paused',
  },
  resume: { doc: 'Resume paused or stopped connectors.', method: 'PUT', path: '/resume', done: 'resumed' },
  stop: {
    doc: 'Stop connectors and shut down their tasks, so that their offsets can be changed.',
    method: 'PUT',
    path: '/stop',
    done: 'stopped',
  },
  restart: {
    doc: 'Restart connectors and all their tasks.',
    method: 'POST',
    path: '/restart?includeTasks=true',
    done: 'restarted',
  },
  delete: { doc: 'Delete connectors. Data that they have written is kept.', method: 'DELETE', path: '', done: 'deleted' },
} as const satisfies Readonly<Record<string, Turn>>;

export function addConnectTurn(parent: Command, name: keyof typeof TURNS): void {
  const { doc, method, path, done }: Turn = TURNS[name];
  const command = workerCommand(parent, `${name} <connectors...>`).description(doc);
  (name === 'delete' ? destructive(command) : command).action(
    runs<WorkerOptions>(async (context, options, names: readonly string[]) => {
      if (name === 'delete') await context.confirm(`${namesText('connector', names)} will be deleted.`);
      const client = new WorkerClient(options, context.signal);
      const turned: string[] = [];
      for (const connector of names) {
        try {
          await client.ask(method, connector, path);
          turned.push(connector);
        } catch (error) {
          if (names.length === 1) throw error;
          context.complain(error, connector);
        }
      }
      if (turned.length > 0)
        await context.output.show({
          data: { [done]: turned },
          tables: [turned.map((connector) => `${connector} ${done}`).join('\n')],
        });
      return turned.length === names.length ? EXIT.ok : turned.length > 0 ? EXIT.partly : EXIT.failed;
    }),
  );
}
