// Reads the shipped Grafana dashboard, and runs its queries in Prometheus as Grafana would.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../harness/install-cache.ts';
import type { Deployment } from './deployment.ts';
import type { Prometheus } from './prometheus.ts';

interface Panel {
  readonly type: string;
  readonly title: string;
  readonly panels?: readonly Panel[];
  readonly targets?: readonly { readonly expr: string; readonly instant: boolean }[];
}

interface Dashboard {
  readonly panels: readonly Panel[];
  readonly templating: {
    readonly list: readonly { readonly name: string; readonly query: string; readonly allValue?: string }[];
  };
}

const DASHBOARD = JSON.parse(
  readFileSync(join(root, 'deploy', 'grafana', 'moldau.json'), 'utf8'),
) as Dashboard;

/** Every query of every panel, with the titles of its row and panel. */
const PANEL_QUERIES = DASHBOARD.panels.flatMap((entry, index, all) => {
  const row = all.findLast(({ type }, at) => type === 'row' && at <= index)!.title;
  return [entry, ...(entry.panels ?? [])].flatMap(({ title, targets = [] }) =>
    targets.map(({ expr, instant }) => ({ row, title, expr, instant })),
  );
});

/**
 * Checks that every variable has values, and that every query for the deployment's engine returns a finite
 * number. A graph needs one at any time since `sinceMs` (Unix time). Returns a summary.
 * @param alertState the state that the faults' alerts have reached
 */
export async function checkDashboard(
  { name, services }: Deployment,
  prometheus: Prometheus,
  sinceMs: number,
  alertState: 'pending' | 'firing',
): Promise<string> {
  const stepMs = prometheus.scrapeIntervalMs;
  const variables = new Map(DASHBOARD.templating.list.map((variable) => [variable.name, variable.allValue]));
  variables.set('job', name).set('__rate_interval', `${4 * stepMs}ms`);
  const expand = (query: string): string =>
    query.replaceAll(/\$(\w+)/g, (_, variable: string) => variables.get(variable) ?? assert.fail(query));

  const empty: string[] = [];
  for (const variable of DASHBOARD.templating.list) {
    const [, series, label = ''] = /^label_values\((.*), (\w+)\)$/.exec(variable.query) ?? [];
    if (series === undefined) continue;
    const samples = await prometheus.query(expand(series));
    // Only Kubernetes adds the namespace label.
    if (!samples.some(({ labels }) => label in labels || label === 'namespace')) empty.push(variable.query);
  }
  const otherEngine = services === undefined ? '(cluster engine only)' : '(local engine only)';
  const queries = PANEL_QUERIES.filter(({ row }) => !row.endsWith(otherEngine));
  for (const { row, title, expr, instant } of queries) {
    const finite = `abs(${expand(expr).replace('alertstate="firing"', `alertstate="${alertState}"`)}) < Inf`;
    const query = instant ? finite : `count_over_time((${finite})[${Date.now() - sinceMs}ms:${stepMs}ms])`;
    if ((await prometheus.query(query)).length === 0) empty.push(`${row} / ${title}: ${expr}`);
  }
  assert.ok(empty.length === 0, `these queries return no data:\n${empty.join('\n')}`);
  return `${queries.length} queries`;
}
