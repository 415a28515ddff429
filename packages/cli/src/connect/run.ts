// `moldau connect run shop.yaml`: runs the connectors defined in a file, in this process, until Ctrl-C.

import { dirname, resolve } from 'node:path';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import type { Command } from 'commander';
import type { RunningConnectors } from '@moldau/connect';
import { waitForAbort } from '../command/abort.ts';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { readConnectFile } from './connect-file.ts';

export function addConnectRun(parent: Command): void {
  clientCommand(parent, 'run')
    .argument('<file>', 'YAML, JSON or .properties; - for standard input')
    .description(
      'Run the connectors defined in a file until Ctrl-C. Processes that run the same file share the work.',
    )
    .option('--check', 'validate the configs and exit')
    .addHelpText(
      'after',
      '\nA file:\n  connectors:\n    archive: { connector.class: files, topics: clicks, directory: ' +
        './archive }\n\nExample:\n  moldau connect run shop.yaml',
    )
    .action(
      commandAction<{ check?: boolean }>(async (context, options, file: string) => {
        const connectors = readConnectFile(file);
        const { ConfigError, checkConnectors, startConnectors } = await import('@moldau/connect');
        const runOptions = {
          connectors,
          directory: dirname(resolve(file)),
          logger: createLogger((_, fields, message) => context.note(formatLogEvent(fields, message))),
        };
        let running: RunningConnectors;
        try {
          // Validate the configs before connecting. Without --check, mute the warnings here, because
          // startConnectors() logs the same warnings.
          await checkConnectors({
            ...runOptions,
            ...(options.check === true ? {} : { logger: createLogger(() => {}) }),
          });
          if (options.check === true) {
            context.note(`${file}: all configs are valid.`);
            return EXIT.ok;
          }
          running = await startConnectors({ ...runOptions, kafka: await context.kafka() });
        } catch (error) {
          if (!(error instanceof ConfigError)) throw error;
          for (const problem of error.errors) context.reportError(new CommandFailure(EXIT.usage, problem));
          return EXIT.usage;
        }
        context.note(
          `Running ${running.status.connectors.map(({ name }) => name).join(', ')}. Press Ctrl-C to save progress and stop.`,
        );
        // The logger has reported each failure.
        await Promise.race([running.stopped.catch(() => {}), waitForAbort(context.signal)]);
        const failed = running.status.state === 'failed';
        await running.close();
        return failed ? EXIT.failed : EXIT.ok;
      }),
    );
}
