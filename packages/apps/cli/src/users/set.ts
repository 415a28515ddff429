// `moldau users set`: sets a user's SCRAM password. The password is entered at a prompt, generated, or read
// from a file or an environment variable. It is never accepted on the command line, where other users of the
// machine could see it.

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Option, type Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { integerInRange } from '../command/option-values.ts';
import { staticPasswordWarning } from './static-password.ts';

interface SetOptions {
  readonly mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly iterations?: number;
  readonly generate?: boolean;
  readonly keepStaticPassword?: boolean;
  readonly passwordEnv?: string;
  readonly passwordFile?: string;
}

/** The number of random bytes in a generated password: 144 bits, or 24 base64 characters. */
const GENERATED_BYTES = 18;

export function addUsersSet(parent: Command): void {
  clientCommand(parent, 'set <user>')
    .description('Add a SCRAM user or change its password. By default, the command prompts for the password.')
    .addOption(
      new Option(
        '--mechanism <name>',
        "the SCRAM mechanism to add; the user's other one gets the password too",
      )
        .choices(['SCRAM-SHA-256', 'SCRAM-SHA-512'])
        .default('SCRAM-SHA-512'),
    )
    .option(
      '--iterations <n>',
      'SCRAM iteration count; more iterations make guessing slower',
      integerInRange(4096, 16_384),
    )
    .option('--generate', 'generate a random password and print it once')
    .option('--password-env <name>', 'read the password from this environment variable')
    .option('--password-file <file>', 'read the password from this file')
    .option('--keep-static-password', "leave the user's PLAIN password in sasl.jaas.config valid")
    .action(
      commandAction<SetOptions>(async (context, options, user: string) => {
        const { mechanism, iterations, generate, keepStaticPassword = false } = options;
        const password =
          generate === true
            ? randomBytes(GENERATED_BYTES).toString('base64url')
            : await readPassword(context, options, user);
        const admin = await context.admin();
        const { overridesStaticPassword } = await admin.users.set(
          {
            user,
            password,
            mechanism,
            keepStaticPassword,
            ...(iterations === undefined ? {} : { iterations }),
          },
          context.call,
        );
        if (!keepStaticPassword && !overridesStaticPassword) context.note(staticPasswordWarning(user));
        await context.output.show({
          data: { user, mechanism, ...(generate === true ? { password } : {}) },
          tables: [
            `${user} can authenticate with ${mechanism}`,
            ...(generate === true ? [`Password (shown only once): ${password}`] : []),
          ],
        });
      }),
    );
}

async function readPassword(context: CommandContext, options: SetOptions, user: string): Promise<string> {
  const { passwordEnv, passwordFile } = options;
  if (passwordEnv !== undefined) {
    const password = process.env[passwordEnv];
    if (password === undefined || password === '')
      throw usageFailure(`The environment variable ${passwordEnv} is not set or is empty.`);
    return password;
  }
  if (passwordFile !== undefined) {
    try {
      return readFileSync(passwordFile, 'utf8').replace(/\r?\n$/, '');
    } catch (error) {
      throw usageFailure(`Cannot read the password file: ${(error as Error).message}`);
    }
  }
  if (!context.terminal.canPrompt)
    throw usageFailure('No password was specified. Pass --generate, --password-env or --password-file.');
  const { promptSecret } = await import('./prompt-secret.ts');
  return promptSecret(`Password for ${user}: `, context.signal);
}
