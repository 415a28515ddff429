// The protocol between the suite and an agent, which is a small program that wraps one client library. Each
// message is one line of JSON:
//
//   agent's first line        {"event":"ready","version":"2.2.4"}
//   suite -> agent (stdin)    {"id":1,"op":"createTopic","topic":"t","partitions":3}
//   agent -> suite (stdout)   {"id":1,"result":null}   or   {"id":1,"error":"reason"}
//   any time after "join"     {"event":"record","partition":0,"offset":5,"timestamp":1700000000000,
//                              "key":"k","value":"v","headers":{"h":"x"}}
//                             {"event":"assigned","partitions":[0,1,2]}   full assignment, on every change
//                             {"event":"failed","error":"reason"}         fatal consumer error
//
// `AgentOperations` lists the operations. The agent responds to each when it completes, and exits when stdin
// closes. It writes nothing else to stdout. Its stderr is shown on failure.
import type { Codec, ReceivedRecord } from '../client.ts';

export interface AgentOperations {
  createTopic(args: { topic: string; partitions: number }): Promise<null>;
  partitionCount(args: { topic: string }): Promise<number>;
  addPartitions(args: { topic: string; total: number }): Promise<null>;
  /** Produces rows `from` to `to` (exclusive) of the rows file. Responds when all are acknowledged. */
  produce(args: { topic: string; codec: Codec; file: string; from: number; to: number }): Promise<null>;
  /** Returns offsets keyed by partition. */
  offsetsForTime(args: { topic: string; timestamp: number }): Promise<Record<string, number>>;
  committed(args: { group: string; topic: string }): Promise<Record<string, number>>;
  /** `startAt` holds start offsets keyed by partition. An agent process can join only once. */
  join(args: {
    topic: string;
    group: string;
    commits: boolean;
    sessionTimeoutMs: number;
    startAt: Record<string, number> | null;
  }): Promise<null>;
  leave(args: Record<string, never>): Promise<null>;
}

export type AgentEvent =
  | { readonly event: 'ready'; readonly version: string }
  | { readonly event: 'assigned'; readonly partitions: readonly number[] }
  | { readonly event: 'failed'; readonly error: string }
  | ({ readonly event: 'record' } & ReceivedRecord);

export interface AgentResponse {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
}
