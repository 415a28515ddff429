// Checks that the alert rules, their unit tests, the faults and the runbook agree. The suite runs the unit
// tests themselves, because they need promtool.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../harness/install-cache.ts';
import { FAULTS } from './faults.ts';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** Splits a file at each line that starts with `heading`, and returns each part by the name in that line. */
function sections(text: string, heading: string): Map<string, string> {
  const parts = text.split(`\n${heading}`).slice(1);
  return new Map(parts.map((part) => [part.slice(0, part.indexOf('\n')), part]));
}

const RULES = sections(read('deploy/prometheus/alerts.yml'), '      - alert: ');
/** The causes of these alerts take hours to develop. Tests with a simulated clock cover their metrics. */
const WITHOUT_FAULT = ['MoldauPostgresSnapshotOld', 'MoldauPostgresCapacity'];

test('each alert links to its own runbook entry, and the runbook has no other entries', () => {
  const entries = sections(read('docs/operations/runbook.md'), '### ');
  assert.ok(RULES.size > 20, 'the rules were found');
  assert.deepEqual([...entries.keys()], [...RULES.keys()]);
  for (const [name, rule] of RULES) {
    assert.ok(rule.includes(`runbook_url: docs/operations/runbook.md#${name.toLowerCase()}\n`), name);
    // An entry says what the alert means, what to run, and what to do.
    assert.match(entries.get(name)!, /^\w+\n\n[^`][^]*\n```sh\n[^]*\n\*\*Fix\.\*\* /);
  }
});

test('each alert fires in a unit test, with all the labels that its annotations use', () => {
  const tests = read('deploy/prometheus/alerts.test.yml');
  for (const [name, rule] of RULES) {
    const [labels] = new RegExp(`alertname="${name}".*`).exec(tests) ?? assert.fail(`${name} has no test`);
    for (const [, label] of rule.matchAll(/\$labels\.(\w+)/g))
      assert.ok(labels.includes(`,${label}="`), `${name} has no label ${label}`);
  }
});

test('a fault of the monitoring suite fires and clears each alert', () => {
  assert.deepEqual(
    [...new Set(FAULTS.flatMap(({ fires }) => fires)), ...WITHOUT_FAULT].toSorted(),
    [...RULES.keys()].toSorted(),
  );
});

test('the rules, the runbook and the monitoring guide name only metrics of the catalog', () => {
  const reference = read('docs/reference/metrics.md');
  const files = [
    'deploy/prometheus/alerts.yml',
    'docs/operations/runbook.md',
    'docs/operations/monitoring.md',
  ];
  // A name that ends in an underscore is a prefix.
  const names = files.flatMap(
    (file) => read(file).match(/\b(?:kafka|moldau|nodejs|process)_\w+_\w*[a-z]\b/g) ?? [],
  );
  // The reference has the OpenTelemetry names of the metrics and attributes of streams.
  const streamsNames = reference
    .match(/(?<=`)moldau\.streams\.[\w.]+/g)!
    .map((name) => name.replaceAll('.', '_'));
  const isListed = (name: string): boolean =>
    reference.includes(`| \`${name.replace(/_bucket$/, '')}\` |`) ||
    streamsNames.includes(name.replace(/_total$/, ''));
  assert.ok(names.length > 30, 'the names were found');
  assert.deepEqual(
    names.filter((name) => !isListed(name)),
    [],
  );
});
