// Code shared by the JavaScript agents: the request loop and offset tracking. See
// `test/interop/agent/agent-messages.ts` for the protocol.
import { createInterface } from 'node:readline';
import type { AgentEvent, AgentOperations } from '../agent/agent-messages.ts';

interface Order {
  readonly id: number;
  readonly op: keyof AgentOperations;
}

export function tell(event: AgentEvent): void {
  process.stdout.write(`${JSON.stringify(event)}\n`);
}

/** Serves the operations until stdin closes, then exits. */
export function serveAgent(version: string, operations: AgentOperations): void {
  const lines = createInterface({ input: process.stdin });
  lines.on('line', (line) => {
    const order = JSON.parse(line) as Order;
    // The suite's types guarantee that the arguments match the operation.
    const operation = operations[order.op] as unknown as (args: Order) => Promise<unknown>;
    operation(order).then(
      (result) => process.stdout.write(`${JSON.stringify({ id: order.id, result })}\n`),
      (error: unknown) => process.stdout.write(`${JSON.stringify({ id: order.id, error: reason(error) })}\n`),
    );
  });
  lines.on('close', () => process.exit(0));
  tell({ event: 'ready', version });
}

/** Formats an error's message, code and causes on one line. */
export function reason(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { code, errors } = error as { code?: string; errors?: unknown[] };
  const parts = [error.message + (code === undefined ? '' : ` (${code})`)];
  if (error.cause !== undefined) parts.push(reason(error.cause));
  for (const one of errors ?? []) parts.push(reason(one));
  return parts.join(' <- ');
}
