// Shared code for the child processes of `moldau serve`: the console and, with --processes, the brokers.
// The parent forks a program and talks to it over the IPC channel.
//
// Invariants:
// - Secrets reach a child through IPC, never through its command line.
// - Sending to a process that has exited is not an error. The `close` or `disconnect` event reports the exit.
import type { ChildProcess, Serializable } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/** Returns the file to fork. It is in the directory of this module, both in a checkout and in the bundle. */
export function programPath(name: 'broker-process' | 'console-process'): string {
  return fileURLToPath(new URL(`${name}.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url));
}

export function sendToChild(child: ChildProcess, message: Serializable): void {
  if (child.connected) child.send(message, () => {});
}

/** @param onSent called once the message is written or has failed */
export function sendToParent(message: unknown, onSent = (): void => {}): void {
  process.send?.(message, onSent);
}

/** A terminal and systemd signal the whole process group, but the parent decides when a child stops. */
export function ignoreStopSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {});
}
