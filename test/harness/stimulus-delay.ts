// The only way for a test to let real time pass. tools/portability.test.ts rejects the others.
//
// Invariant: no assertion depends on anything having happened during the delay. To wait for something, use
// `waitUntil`, `eventually` or `until`.
import { setTimeout } from 'node:timers/promises';

/**
 * A duration that is itself a part of the test's input: the length or the moment of a fault, the pace of a
 * load or of a monitor, or the time that a slow handler takes.
 */
export function stimulusDelay(ms: number, options?: { readonly signal: AbortSignal }): Promise<void> {
  return setTimeout(ms, undefined, options);
}
