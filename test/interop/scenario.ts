// A scenario is a use case that every client should support. It passes by returning and fails by throwing.
import type { InteropClient, JoinOptions, Member } from './client.ts';
import type { Row } from './dataset.ts';

export interface ScenarioContext {
  readonly client: InteropClient;
  /** All 10,000 rows of the data set. */
  readonly rows: readonly Row[];
  /** Returns a name that is unique across runs against the same broker. */
  readonly uniqueName: (prefix: string) => string;
  /** Calls `client.join`, and kills the member when the scenario ends. */
  readonly join: (options: JoinOptions) => Promise<Member>;
}

export interface Scenario {
  readonly name: string;
  run(context: ScenarioContext): Promise<void>;
}

/** Thrown by a scenario that the client does not support. The scenario is reported as skipped. */
export class UnsupportedError extends Error {
  override readonly name = 'UnsupportedError';
}
