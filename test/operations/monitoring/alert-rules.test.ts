// Checks that the alert rules, their unit tests, the faults and the runbook agree. The unit tests
// themselves need promtool, so alert-evaluation.test.ts runs them.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { HEALTH_CHECKS } from '../../../packages/core/broker/src/instrumentation/health/health-checks.ts';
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

const { groups } = parse(read('deploy/prometheus/alerts.yml')) as {
  groups: { rules: { alert: string; expr: string; labels: { severity: string } }[] }[];
};
const ALERTS = groups.flatMap(({ rules }) => rules);
/** The labels of each metric that the broker or a service exports. */
const CATALOG = new Map(
  Array.from(
    read('docs/reference/metrics.md').matchAll(/^\| `(\w+)` \| \w+ \|([^|]*)\|/gm),
    ([, name, labels]) => [name!, Array.from(labels!.match(/\w+/g) ?? [])],
  ),
);

test('each alert selects and groups by labels that its metrics have, and by health checks that exist', () => {
  for (const { alert, expr } of ALERTS.filter((rule) => !rule.expr.includes('moldau_streams_'))) {
    const labelsOf = (name: string): string[] => CATALOG.get(name.replace(/_bucket$/, '')) ?? [];
    for (const [, name, label] of expr.matchAll(/(\w+)\{(\w+)/g))
      assert.ok(labelsOf(name!).includes(label!), `${alert}: ${name} has no label ${label}`);
    const known = ['namespace', 'job', ...expr.match(/\w+/g)!.flatMap(labelsOf)];
    for (const [, list] of expr.matchAll(/\b(?:by|on|ignoring) \(([^)]*)\)/g))
      for (const label of list!.split(', ')) assert.ok(known.includes(label), `${alert}: no label ${label}`);
    for (const [, check] of expr.matchAll(/check="(\w+)"/g))
      assert.ok((HEALTH_CHECKS as readonly string[]).includes(check!), `${alert}: no check ${check}`);
  }
});

test('each alert has the severity and the health check with which its unit test fires it', () => {
  const { tests } = parse(read('deploy/prometheus/alerts.test.yml'), { maxAliasCount: -1 }) as {
    tests: object[];
  };
  const texts = tests.map((each) => JSON.stringify(each).replaceAll('\\', ''));
  for (const { alert, expr, labels } of ALERTS) {
    const firing = texts.filter((text) =>
      text.includes(`alertname="${alert}",severity="${labels.severity}"`),
    );
    assert.notDeepEqual(firing, [], `no test fires ${alert} as ${labels.severity}`);
    const [check = ''] = /check="\w+"/.exec(expr) ?? [];
    assert.ok(firing.join().includes(check), `no test fires ${alert} with ${check}`);
  }
});
