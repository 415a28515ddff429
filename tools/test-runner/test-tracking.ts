// Keeps node:test from tracking every promise of a running test. That would take a quarter of the CPU time of
// a test that uses the simulation.
//
// node:test uses an async hook to find the suite of each new test, and the test of an uncaught error. The
// first is needed only while a file defines its tests. test-process.ts reports the second for the whole file.
//
// Invariant: this module is loaded before node:test. Otherwise it has no effect.
import asyncHooks, { type AsyncHook } from 'node:async_hooks';

const { createHook } = asyncHooks;
let hook: AsyncHook | undefined;

asyncHooks.createHook = (callbacks) => {
  asyncHooks.createHook = createHook;
  return (hook = createHook(callbacks));
};

export function setTracking(isEnabled: boolean): void {
  hook?.[isEnabled ? 'enable' : 'disable']();
}
