// A group member backed by a command-line tool that prints records and rebalances as lines until it is
// stopped.
import { ProgramProcess } from '@moldau/runtime/test-support';
import { ChangeNotifier, DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { type Member, type ReceivedRecord, ReceivedRecords } from './client.ts';

/** A parsed output line: a record, assigned or revoked partitions, or undefined for any other line. */
export type ToolEvent =
  | { readonly record: ReceivedRecord }
  | { readonly assigned: readonly number[] }
  | { readonly revoked: readonly number[] }
  | undefined;

export class StreamingMember implements Member {
  readonly received = new ReceivedRecords();
  readonly assigned = new Set<number>();
  readonly changes = new ChangeNotifier();
  readonly #program: ProgramProcess;

  /** Starts the tool. `parseLine` receives each line of stdout and stderr. */
  constructor(command: string, args: readonly string[], parseLine: (line: string) => ToolEvent) {
    const onLine = (line: string): void => this.#onEvent(parseLine(line));
    this.#program = new ProgramProcess({
      name: command,
      command: [command, ...args],
      onLine,
      onErrorLine: onLine,
      onFailure: (error) => this.changes.fail(error),
    });
  }

  async leave(): Promise<void> {
    await this.#program.terminate(DEFAULT_TIMEOUT_MS);
  }

  kill(): Promise<void> {
    return this.#program.kill();
  }

  #onEvent(event: ToolEvent): void {
    if (event === undefined) return;
    if ('record' in event) this.received.add(event.record);
    else if ('assigned' in event) for (const partition of event.assigned) this.assigned.add(partition);
    else for (const partition of event.revoked) this.assigned.delete(partition);
    this.changes.notify();
  }
}
