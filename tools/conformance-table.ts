// The table in docs/reference/compatibility.md of the Apache Kafka tests that Moldau does not pass.
import { DIFFERENCES } from '../test/conformance/differences.ts';
import { shortName } from '../test/conformance/outcome.ts';
import { readTests, SUITES } from '../test/conformance/suites.ts';
import { markdownTable } from './replace-section.ts';

/** Keyed by section name. */
export const CONFORMANCE_SECTIONS: Readonly<Record<string, () => string>> = {
  conformance: () => {
    const different = new Set(DIFFERENCES.map(({ test }) => test));
    const counts = SUITES.map((suite) => {
      const tests = readTests(suite);
      const passing = tests.filter((test) => !different.has(shortName(test)));
      return [suite, String(tests.length), String(passing.length)];
    });
    const rows = DIFFERENCES.map(({ test, reason }) => [
      `\`${test.replace('(1)', '').replace('#', '` `')}\``,
      reason,
    ]);
    return `${markdownTable(['suite', 'pass on Kafka', 'pass on Moldau'], counts)}\n\n${markdownTable(['test', 'why it fails on Moldau'], rows)}`;
  },
};
