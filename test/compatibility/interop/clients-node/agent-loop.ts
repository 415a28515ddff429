// Code shared by the JavaScript agents: the request loop and offset tracking. See
// `test/compatibility/interop/agent/agent-messages.ts` for the protocol.
import { createInterface } from 'node:readline';
import type { AgentEvent, AgentOperations } from '../agent/agent-messages.ts';
import type { ReceivedRecord } from '../client.ts';

interface AgentRequest {
  readonly id: number;
  readonly op: keyof AgentOperations;
}

export function emitEvent(event: AgentEvent): void {
  process.stdout.write(`${JSON.stringify(event)}\n`);
}

/** Serves the operations until stdin closes, then exits. */
export function serveAgent(version: string, operations: AgentOperations): void {
  const lines = createInterface({ input: process.stdin });
  lines.on('line', (line) => {
    const request = JSON.parse(line) as AgentRequest;
    // The suite's types guarantee that the arguments match the operation.
    const operation = operations[request.op] as unknown as (args: AgentRequest) => Promise<unknown>;
    operation(request).then(
      (result) => process.stdout.write(`${JSON.stringify({ id: request.id, result })}\n`),
      (error: unknown) =>
        process.stdout.write(`${JSON.stringify({ id: request.id, error: formatError(error) })}\n`),
    );
  });
  lines.on('close', () => process.exit(0));
  emitEvent({ event: 'ready', version });
}

/** Formats an error's message, code and causes on one line. */
export function formatError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { code, errors } = error as { code?: string; errors?: unknown[] };
  const parts = [error.message + (code === undefined ? '' : ` (${code})`)];
  if (error.cause !== undefined) parts.push(formatError(error.cause));
  for (const inner of errors ?? []) parts.push(formatError(inner));
  return parts.join(' <- ');
}

/** Tracks the next offset of each assigned partition, so that the member can commit when it leaves. */
export class DeliveredOffsets {
  readonly #topic: string;
  readonly #next = new Map<number, number>();
  #assigned = new Set<number>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  /** Sets the current assignment and drops the offsets of revoked partitions. */
  assign(partitions: readonly number[]): readonly number[] {
    this.#assigned = new Set(partitions);
    for (const partition of this.#next.keys())
      if (!this.#assigned.has(partition)) this.#next.delete(partition);
    return partitions;
  }

  deliver(record: ReceivedRecord): void {
    emitEvent({ event: 'record', ...record });
    this.#next.set(record.partition, record.offset + 1);
  }

  next(): { topic: string; partition: number; offset: number }[] {
    return Array.from(this.#next, ([partition, offset]) => ({ topic: this.#topic, partition, offset }));
  }
}
