// Assertions for code that runs inside a retry loop.
//
// A service catches every error, reports it and retries, so that one task cannot end the process. That would
// hide a failed `assert` from a test. A violation is therefore also published on a diagnostics channel, to
// which the test runner and the simulations subscribe.
import { AssertionError } from 'node:assert';
import { channel } from 'node:diagnostics_channel';

const violations = channel('moldau:invariant-violation');

/**
 * Checks a condition that only a bug in Moldau can make false. Never use it to validate external data.
 *
 * @param violation what is wrong if the condition is false
 * @throws AssertionError
 */
export function invariant(condition: boolean, violation: string): asserts condition {
  if (condition) return;
  const error = new AssertionError({ message: violation, stackStartFn: invariant });
  violations.publish(error);
  throw error;
}
