// Tier: slow, because it sends a thousand requests.
import assert from 'node:assert/strict';
import test from 'node:test';
import { compareResponses, readRecordedResponses } from './compare-requests.ts';
import { sendToMoldau } from './send-steps.ts';

test("responds to every step as Apache Kafka's recording does, apart from the intended differences", async () => {
  const { violations } = compareResponses(readRecordedResponses(), await sendToMoldau());
  assert.deepEqual(violations, []);
});
