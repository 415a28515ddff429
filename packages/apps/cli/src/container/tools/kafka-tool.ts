// `moldau kafka-tool`: translates a command line of Kafka's scripts to `moldau` commands, and runs them.
// The container image installs it under the scripts' names, because the health checks and init containers of
// existing compose files call them.
//
// Invariant: an option that has no translation is rejected, never dropped.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Command } from 'commander';
import { explainError, usageFailure } from '../../command/command-failure.ts';
import { type CommandTable, runProgram } from '../../command/program.ts';
import { describeVersion } from '@moldau/server/version';
import { KAFKA_ACLS } from './kafka-acls.ts';
import { KAFKA_CONFIGS } from './kafka-configs.ts';
import { declareOptions, type Invocation, type Translation } from './translation.ts';

/** A translation that replaces each option by itself. */
interface Mapping {
  readonly action?: string;
  readonly command: readonly string[];
  /** The options with a value, each with its `moldau` option. '' makes the value a positional argument. */
  readonly options?: Readonly<Record<string, string>>;
  /** The options without a value, each with the arguments that replace it. */
  readonly flags?: Readonly<Record<string, readonly string[]>>;
  /** The positional argument to use if the command line has none. */
  readonly defaultArgument?: string;
}

const MAPPINGS: Readonly<Record<string, readonly Mapping[]>> = {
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
    {
      action: '--alter',
      command: ['topics', 'add-partitions', '--yes'],
      options: { topic: '', partitions: '--total' },
    },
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

const KAFKA_READY: Translation = {
  action: 'kafka-ready',
  // The security protocol only selects a listener among those that ZooKeeper lists.
  options: { 'security-protocol': { type: 'string', short: 's' } },
  positionals: 2,
  translate: (_, positionals) => [{ argv: ['kafka-ready', ...positionals] }],
};

const TOOLS: Readonly<Record<string, readonly Translation[]>> = {
  ...Object.fromEntries(Object.entries(MAPPINGS).map(([name, mappings]) => [name, mappings.map(mapOptions)])),
  'kafka-configs': KAFKA_CONFIGS,
  'kafka-acls': KAFKA_ACLS,
  cub: [KAFKA_READY],
  ub: [KAFKA_READY],
};

/** The names of the supported scripts, without `.sh`. */
export const KAFKA_TOOLS: readonly string[] = Object.keys(TOOLS);

const BROKER_OPTIONS = ['bootstrap-server', 'broker-list'];
const FILE_OPTIONS = ['command-config', 'producer.config', 'consumer.config'];
/** How `cub` and `ub` spell those options. */
const CONFLUENT_OPTIONS = new Map([
  ...['-b', '--bootstrap_broker_list', '--bootstrap-servers'].map(
    (name) => [name, '--bootstrap-server'] as const,
  ),
  ...['-c', '--config'].map((name) => [name, '--command-config'] as const),
]);

export function addKafkaTool(parent: Command, commands: CommandTable): void {
  parent
    .command('kafka-tool <script> [arguments...]')
    .description(
      "Run the moldau command that corresponds to a command line of one of Kafka's scripts. The output has " +
        `Moldau's format. Scripts: ${KAFKA_TOOLS.join(', ')}.`,
    )
    .allowUnknownOption()
    .action(async (script: string, args: string[]) => {
      try {
        await run(translateKafkaTool(script, args), commands);
      } catch (error) {
        const { message, hint, exitCode } = explainError(error);
        process.stderr.write(`moldau: ${message}${hint === undefined ? '' : ` ${hint}`}\n`);
        process.exitCode = exitCode;
      }
    });
}

export interface TranslatedLine {
  readonly invocations: readonly Invocation[];
  readonly brokers: string | undefined;
  /** The path of the client properties. */
  readonly file: string | undefined;
}

/** Runs the commands until one fails. */
async function run({ invocations, brokers, file }: TranslatedLine, commands: CommandTable): Promise<void> {
  const client =
    file === undefined
      ? undefined
      : await (await import('./client-properties.ts')).readClientProperties(file, writeTemporary);
  if (client !== undefined && client.ignored.length > 0)
    process.stderr.write(
      `moldau: these properties in ${file} have no effect: ${client.ignored.join(', ')}.\n`,
    );
  // Kafka accepts a listener name in front of an address.
  const addresses = (brokers ?? client?.brokers)?.replaceAll(/\w+:\/\//g, '');
  const connection = [...(addresses === undefined ? [] : ['--brokers', addresses]), ...(client?.argv ?? [])];
  const table: CommandTable = {
    ...commands,
    'kafka-ready': {
      summary: 'wait until the cluster has enough brokers',
      add: async (parent) => (await import('./kafka-ready.ts')).addKafkaReady(parent),
    },
  };
  for (const { argv, environment } of invocations) {
    Object.assign(process.env, client?.environment, environment);
    await runProgram(table, [...argv, ...connection], describeVersion);
    if (process.exitCode) return;
  }
}

function writeTemporary(name: string, text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

/** @throws CommandFailure if the command line has no equivalent */
export function translateKafkaTool(script: string, args: readonly string[]): TranslatedLine {
  const name = script.replace(/\.sh$/, '');
  if (!Object.hasOwn(TOOLS, name))
    throw usageFailure(`${script} is not supported. The supported scripts are ${KAFKA_TOOLS.join(', ')}.`);
  const hint = '"moldau --help" lists Moldau\'s own commands.';
  const translations = TOOLS[name]!;
  const translation = translations.find(({ action }) => action === undefined || args.includes(action));
  if (translation === undefined)
    throw usageFailure(
      `Moldau's ${script} supports only ${translations.map(({ action }) => action).join(', ')}.`,
      hint,
    );
  const options = { ...translation.options, ...declareOptions([...BROKER_OPTIONS, ...FILE_OPTIONS]) };
  const { tokens } = parseArgs({
    args: args
      .filter((arg) => arg !== translation.action)
      .map((arg) =>
        translation === KAFKA_READY
          ? arg.replace(/^[^=]+/, (each) => CONFLUENT_OPTIONS.get(each) ?? each)
          : arg,
      ),
    options,
    strict: false,
    tokens: true,
  });
  const values: Record<string, string[]> = {};
  const positionals: string[] = [];
  let [brokers, file]: (string | undefined)[] = [];
  for (const token of tokens) {
    if (token.kind === 'option-terminator') continue;
    if (token.kind === 'positional' && positionals.length < (translation.positionals ?? 0)) {
      positionals.push(token.value);
    } else if (token.kind === 'positional' || !Object.hasOwn(options, token.name)) {
      const unsupported = token.kind === 'option' ? token.rawName : token.value;
      throw usageFailure(`Moldau's ${script} does not support ${unsupported}.`, hint);
    } else if (options[token.name]!.type === 'string' && token.value === undefined) {
      throw usageFailure(`${token.rawName} needs a value.`);
    } else if (BROKER_OPTIONS.includes(token.name)) {
      brokers = token.value;
    } else if (FILE_OPTIONS.includes(token.name)) {
      file = token.value;
    } else {
      (values[token.name] ??= []).push(token.value ?? 'true');
    }
  }
  return { invocations: translation.translate(values, positionals), brokers, file };
}

function mapOptions({ command, options = {}, flags = {}, defaultArgument, ...rest }: Mapping): Translation {
  return {
    ...rest,
    options: declareOptions(Object.keys(options), Object.keys(flags)),
    translate(values) {
      const argv = [...command];
      const positionals: string[] = [];
      for (const [name, all = []] of Object.entries(values)) {
        if (Object.hasOwn(flags, name)) argv.push(...flags[name]!);
        else if (options[name] === '') positionals.push(...all);
        else argv.push(...all.flatMap((value) => [options[name]!, value]));
      }
      if (positionals.length === 0 && defaultArgument !== undefined) positionals.push(defaultArgument);
      return [{ argv: [...argv, ...positionals] }];
    },
  };
}
