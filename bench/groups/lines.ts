// The JSON lines that the programs in this directory print for the benchmark.

export type MemberLine =
  /** A member's new assignment. */
  | { readonly member: string; readonly at: number; readonly partitions: readonly number[] }
  /** A gap between records of a partition that stayed assigned to the member. */
  | { readonly partition: number; readonly at: number; readonly pauseMs: number };

/** Printed as plain text when all workers have an assignment. */
export const JOINED = 'JOINED';

export interface JobsDone {
  readonly jobs: number;
  /** Time from the first job's arrival to the last. */
  readonly seconds: number;
  /** Time from sending a job until a worker received it, in ms. */
  readonly p50: number;
  readonly p99: number;
}
