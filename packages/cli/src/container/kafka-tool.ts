// `moldau kafka-tool`: translates a command line of Kafka's scripts to a `moldau` command, and runs it.
// The container image installs it under the scripts' names, because the health checks and init containers of
// existing compose files call them.
//
// Invariant: an option that has no translation is rejected, never dropped.
import { parseArgs, type ParseArgsOptionsConfig } from 'node:util';
import type { Command } from 'commander';
import { EXIT } from '../command/exit-code.ts';
import { type CommandTable, runProgram } from '../command/program.ts';
import { describeVersion } from '../version.ts';

interface Translation {
  /** The flag or subcommand that selects this translation. Undefined if the script has only one action. */
  readonly action?: string;
  readonly command: readonly string[];
  /** The options with a value, each with its `moldau` option. '' makes the value a positional argument. */
  readonly options?: Readonly<Record<string, string>>;
  /** The options without a value, each with the arguments that replace it. */
  readonly flags?: Readonly<Record<string, readonly string[]>>;
  /** The positional argument to use if the command line has none. */
  readonly defaultArgument?: string;
}

const TOOLS: Readonly<Record<string, readonly Translation[]>> = {
  'kafka-topics': [
    { action: '--list', command: ['topics', 'list', '--quiet'], flags: { 'exclude-internal': [] } },
    {
      action: '--create',
      command: ['topics', 'create'],
      options: {
        topic: '',
        partitions: '--partitions',
        'replication-factor': '--replication-factor',
        config: '--config',
      },
      flags: { 'if-not-exists': ['--if-not-exists'] },
    },
    { action: '--describe', command: ['topics', 'describe'], options: { topic: '' }, defaultArgument: '*' },
    { action: '--delete', command: ['topics', 'delete', '--yes'], options: { topic: '' } },
  ],
  'kafka-broker-api-versions': [{ command: ['brokers', 'describe'] }],
  'kafka-cluster': [{ action: 'cluster-id', command: ['brokers', 'list'] }],
  'kafka-metadata-quorum': [
    { action: 'describe', command: ['brokers', 'quorum'], flags: { status: [], replication: [] } },
  ],
  'kafka-consumer-groups': [
    { action: '--list', command: ['groups', 'list', '--quiet'] },
    { action: '--describe', command: ['groups', 'lag'], options: { group: '' } },
  ],
  'kafka-console-producer': [{ command: ['produce'], options: { topic: '' } }],
  'kafka-console-consumer': [
    {
      command: ['consume'],
      options: { topic: '', group: '--group', 'max-messages': '--count' },
      flags: { 'from-beginning': ['--from', 'start'] },
    },
  ],
};

/** The names of the supported scripts, without `.sh`. */
export const KAFKA_TOOLS: readonly string[] = Object.keys(TOOLS);

export function addKafkaTool(parent: Command, commands: CommandTable): void {
  parent
    .command('kafka-tool <script> [arguments...]')
    .description(
      "Run the moldau command that corresponds to a command line of one of Kafka's scripts. The output has " +
        `Moldau's format. Scripts: ${KAFKA_TOOLS.join(', ')}.`,
    )
    .allowUnknownOption()
    .action(async (script: string, args: string[]) => {
      const result = translateKafkaTool(script, args);
      if ('argv' in result) return await runProgram(commands, result.argv, describeVersion);
      process.stderr.write(`moldau: ${result.error}\n`);
      process.exitCode = EXIT.usage;
    });
}

/** Returns the arguments of the equivalent `moldau` command, or the reason why there is none. */
export function translateKafkaTool(
  script: string,
  args: readonly string[],
): { readonly argv: readonly string[] } | { readonly error: string } {
  const name = script.replace(/\.sh$/, '');
  if (!Object.hasOwn(TOOLS, name))
    return { error: `${script} is not supported. The supported scripts are ${KAFKA_TOOLS.join(', ')}.` };
  const translations = TOOLS[name]!;
  const translation = translations.find(({ action }) => action === undefined || args.includes(action));
  if (translation === undefined) {
    const actions = translations.map(({ action }) => action).join(', ');
    return {
      error: `Moldau's ${script} supports only ${actions}. "moldau --help" lists Moldau's own commands.`,
    };
  }
  const { action, command, flags = {}, defaultArgument } = translation;
  const options: Record<string, string> = {
    'bootstrap-server': '--brokers',
    'broker-list': '--brokers',
    ...translation.options,
  };
  const config: ParseArgsOptionsConfig = {};
  for (const option of Object.keys(options)) config[option] = { type: 'string' };
  const { tokens } = parseArgs({
    args: args.filter((arg) => arg !== action),
    options: config,
    strict: false,
    tokens: true,
  });
  const positionals: string[] = [];
  const argv = [...command];
  for (const token of tokens) {
    if (token.kind === 'option-terminator') continue;
    if (token.kind === 'option' && Object.hasOwn(flags, token.name)) {
      argv.push(...flags[token.name]!);
    } else if (token.kind === 'option' && Object.hasOwn(options, token.name)) {
      if (token.value === undefined) return { error: `${token.rawName} needs a value.` };
      const option = options[token.name]!;
      // Kafka accepts a listener name in front of an address.
      const value = option === '--brokers' ? token.value.replaceAll(/\w+:\/\//g, '') : token.value;
      if (option === '') positionals.push(value);
      else argv.push(option, value);
    } else {
      const unsupported = token.kind === 'option' ? token.rawName : token.value;
      const own = command.filter((word, index) => index < 2 && !word.startsWith('-')).join(' ');
      return { error: `Moldau's ${script} does not support ${unsupported}. See "moldau ${own} --help".` };
    }
  }
  if (positionals.length === 0 && defaultArgument !== undefined) positionals.push(defaultArgument);
  return { argv: [...argv, ...positionals] };
}
