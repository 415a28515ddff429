// `moldau topics apply -f topics.yaml`: creates, updates and deletes topics to match a file, and shows the
// plan.

import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import type { TopicStep } from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import type { View } from '../output/output.ts';
import type { Terminal } from '../output/terminal.ts';

interface ApplyOptions {
  readonly file: string;
  readonly dryRun?: boolean;
  readonly exitCode?: boolean;
}

export function addTopicsApply(parent: Command): void {
  addYesOption(clientCommand(parent, 'apply'))
    .description(
      'Create, update and delete topics to match a YAML file. Shows the plan, and asks for ' +
        'confirmation before deleting a topic or adding partitions.',
    )
    .requiredOption('-f, --file <file>', 'the YAML file; - for standard input')
    .option('--dry-run', 'show the plan without applying it')
    .option('--exit-code', 'with --dry-run: exit with 6 if the plan has changes')
    .addHelpText(
      'after',
      '\nA file:\n  topics:\n    orders: { partitions: 12, configs: { retention.ms: 604800000 } }\n    old-orders: { absent: true }',
    )
    .action(
      commandAction<ApplyOptions>(async (context, options) => {
        const { parseDeclaredTopics } = await import('./declared-topics.ts');
        const declared = parseDeclaredTopics(readFile(options.file), options.file);
        const admin = await context.admin();
        const plan = await admin.topics.apply(declared, { ...context.call, dryRun: true });
        const rejectedSteps = plan.filter(({ step }) => step === 'rejected');
        if (options.dryRun === true || plan.length === 0 || rejectedSteps.length > 0) {
          await context.output.show(toView(plan, context.terminal, 'would be done'));
          if (rejectedSteps.length > 0) return EXIT.failed;
          return options.exitCode === true && plan.length > 0 ? EXIT.different : EXIT.ok;
        }
        const riskySteps = plan.filter(
          ({ step }) => step === 'delete' || step === 'add-partitions' || step === 'reassign',
        );
        if (riskySteps.length > 0) await context.confirm(`${riskySteps.map(formatStep).join('; ')}.`);
        const done = await admin.topics.apply(declared, context.call);
        await context.output.show(toView(done, context.terminal, 'done'));
        return EXIT.ok;
      }),
    );
}

function readFile(file: string): string {
  try {
    return readFileSync(file === '-' ? 0 : file, 'utf8');
  } catch (error) {
    throw usageFailure(`Cannot read the file: ${(error as Error).message}`);
  }
}

function toView(steps: readonly TopicStep[], terminal: Terminal, verb: string): View {
  const lines = steps.map((step) => {
    const { sign, style } = MARKS[step.step];
    return terminal.style(style, `${sign} ${formatStep(step)}`);
  });
  const summary =
    steps.length === 0
      ? 'All topics match the file: nothing to do.'
      : `${steps.length} step${steps.length === 1 ? '' : 's'} ${verb}.`;
  return { data: steps, tables: [[...lines, summary].join('\n')] };
}

const MARKS = {
  create: { sign: '+', style: 'green' },
  delete: { sign: '-', style: 'red' },
  'add-partitions': { sign: '~', style: 'yellow' },
  'set-config': { sign: '~', style: 'yellow' },
  'remove-config': { sign: '~', style: 'yellow' },
  reassign: { sign: '~', style: 'yellow' },
  rejected: { sign: '!', style: 'red' },
} as const;

function formatStep(step: TopicStep): string {
  switch (step.step) {
    case 'create': {
      const configs = Object.entries(step.configs).map(([name, value]) => `${name}=${value}`);
      const details = [
        step.partitions === undefined ? undefined : `${step.partitions} partitions`,
        step.replicationFactor === undefined ? undefined : `${step.replicationFactor} replicas`,
        ...configs,
      ].filter((part) => part !== undefined);
      return `create ${step.topic}${details.length === 0 ? '' : `: ${details.join(', ')}`}`;
    }
    case 'delete':
      return `delete ${step.topic} with all its records`;
    case 'add-partitions':
      return `${step.topic}: partitions ${step.from} → ${step.to}`;
    case 'set-config':
      return `${step.topic}: ${step.config} ${step.from ?? 'default'} → ${step.to}`;
    case 'remove-config':
      return `${step.topic}: ${step.config} ${step.from ?? ''} → default`;
    case 'reassign':
      return `${step.topic}-${step.partition}: replicas ${step.from.join(',')} → ${step.to.join(',')}`;
    default:
      return `${step.topic}: ${step.reason}`;
  }
}
