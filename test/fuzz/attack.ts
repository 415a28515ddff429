// The interface of an attack. Each attack runs in a loop until the time is up, so one run should take well
// under a second.
import type { RandomBelow } from '../../packages/protocol/gen/random-message.ts';
import type { Findings } from './findings.ts';
import type { ApiCodecs, RequestGenerator } from './random-request.ts';

export interface Target {
  readonly host: string;
  readonly port: number;
  /** Port of the SASL listener. Undefined when fuzzing an external broker. */
  readonly saslPort: number | undefined;
  /** Generates requests for the APIs that the broker advertises. */
  readonly requests: RequestGenerator;
  /** Generates requests for all APIs, including unadvertised ones. */
  readonly allApiRequests: RequestGenerator;
  readonly apis: ReadonlyMap<number, ApiCodecs>;
  /** Problems that fail the run. */
  readonly findings: Findings;
  /** Suspicious behavior that is printed but does not fail the run. */
  readonly notes: Findings;
  /** Increments a counter for the final summary. */
  count(name: string, by?: number): void;
}

export interface Attack {
  readonly name: string;
  run(target: Target, random: RandomBelow): Promise<void>;
}
