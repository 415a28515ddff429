// The test cases: the input of each Streams application and the output that it must produce despite faults.
import type { ReadRecord, TopicRecord } from '../crash/topic-tool.ts';

export interface StreamsCase {
  /** The first argument of StreamsProgram.java. */
  readonly program: string;
  /** Input topics, named by the suffix after the run's prefix. */
  readonly inputs: readonly { readonly topic: string; readonly records: readonly TopicRecord[] }[];
  readonly output: string;
  readonly outputCount: number;
  /** Returns a description of each error in the output. */
  findViolations(output: readonly ReadRecord[]): string[];
}
