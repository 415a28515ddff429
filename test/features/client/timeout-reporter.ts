// A node:test reporter that adds two counts to the summary. If they are equal, every failure is a timeout.
import type { TestEvent } from 'node:test/reporters';
import { isTimeout } from '@moldau/runtime/test-support';

export default async function* timeoutReporter(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const errors: Error[] = [];
  for await (const { type, data } of events) if (type === 'test:fail') errors.push(data.details.error);
  const own = errors.filter((error) => !('failureType' in error && error.failureType === 'subtestsFailed'));
  yield `\nℹ errors ${own.length}\nℹ timeouts ${own.filter(isTimeout).length}\n`;
}
