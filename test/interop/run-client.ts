// Runs one client's scenarios sequentially and reports each result.
import { isSkippable } from '../harness/missing-tool.ts';
import {
  type ClientFactory,
  type InteropClient,
  type Member,
  type Scenario,
  type ScenarioContext,
  UnsupportedError,
} from './client.ts';
import type { Row } from './dataset.ts';
import type { Result } from './result.ts';
import { allScenarios } from './scenarios.ts';

export interface ClientRun {
  readonly factory: ClientFactory;
  readonly bootstrap: string;
  readonly rows: readonly Row[];
  /** Selects the scenarios to run. */
  readonly isSelected: (scenario: Scenario) => boolean;
  readonly report: (result: Result) => void;
}

/** Unique to this run, so that the suite can be repeated against the same broker. */
const runId = `${process.pid}-${Date.now().toString(36)}`;

export async function runClient(options: ClientRun): Promise<void> {
  const { factory, report } = options;
  let client: InteropClient;
  try {
    client = await factory.prepare(options.bootstrap);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    report({
      client: factory.name,
      scenario: 'start',
      outcome: isSkippable(error) ? 'skip' : 'fail',
      reason,
      seconds: 0,
    });
    return;
  }
  process.stdout.write(`${client.name} is version ${client.version}\n`);
  try {
    for (const scenario of [...allScenarios, ...client.extraScenarios]) {
      if (options.isSelected(scenario)) report(await runScenario(client, scenario, options.rows));
    }
  } finally {
    await client.close();
  }
}

async function runScenario(client: InteropClient, scenario: Scenario, rows: readonly Row[]): Promise<Result> {
  const started = performance.now();
  const result = (outcome: Result['outcome'], reason = ''): Result => {
    const seconds = (performance.now() - started) / 1000;
    return { client: client.name, scenario: scenario.name, outcome, reason, seconds };
  };
  const missing = client.unsupported[scenario.name];
  if (missing !== undefined) return result('skip', missing);
  const members: Member[] = [];
  const context: ScenarioContext = {
    client,
    rows,
    uniqueName: (prefix) => `${prefix}-${client.name.replaceAll(/[^a-zA-Z]+/g, '-')}-${runId}`,
    async join(options) {
      const member = await client.join(options);
      members.push(member);
      return member;
    },
  };
  try {
    await scenario.run(context);
    return result('pass');
  } catch (error) {
    if (error instanceof UnsupportedError) return result('skip', error.message);
    return result('fail', error instanceof Error ? error.message : String(error));
  } finally {
    await Promise.all(members.map((member) => member.kill()));
  }
}
