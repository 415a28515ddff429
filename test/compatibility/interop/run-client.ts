// Runs one client's scenarios sequentially and reports each result.
import { print, type Suite } from '../../harness/suite.ts';
import {
  type ClientFactory,
  type InteropClient,
  type Member,
  type Scenario,
  type ScenarioContext,
  UnsupportedError,
} from './client.ts';
import type { Row } from './dataset.ts';

export interface ClientRun {
  readonly factory: ClientFactory;
  readonly bootstrap: string;
  readonly rows: readonly Row[];
  /** The scenarios besides the client's own. */
  readonly scenarios: readonly Scenario[];
  /** Selects the scenarios to run. */
  readonly isSelected: (scenario: Scenario) => boolean;
}

/** Unique to this run, so that the suite can be repeated against the same broker. */
const runId = `${process.pid}-${Date.now().toString(36)}`;

export async function runClient(
  suite: Suite,
  { factory, bootstrap, rows, scenarios, isSelected }: ClientRun,
): Promise<void> {
  const replay = { client: factory.name };
  const client = await suite.setUp(`${factory.name}: start`, () => factory.prepare(bootstrap), replay);
  if (client === undefined) return;
  print(`${client.name} is version ${client.version}`);
  try {
    for (const scenario of [...scenarios, ...client.extraScenarios].filter(isSelected))
      await suite.test(`${client.name}: ${scenario.name}`, () => runScenario(client, scenario, rows), {
        ...replay,
        scenario: scenario.name,
      });
  } finally {
    await client.close();
  }
}

async function runScenario(
  client: InteropClient,
  scenario: Scenario,
  rows: readonly Row[],
): Promise<{ skipped: string } | void> {
  const missing = client.unsupported[scenario.name];
  if (missing !== undefined) return { skipped: missing };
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
  } catch (error) {
    if (error instanceof UnsupportedError) return { skipped: error.message };
    throw error;
  } finally {
    await Promise.all(members.map((member) => member.kill()));
  }
}
