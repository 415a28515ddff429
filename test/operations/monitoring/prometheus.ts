// Runs a real Prometheus with test/services/prometheus.sh, and queries it over its HTTP API.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { cacheDirectory, INSTALL_TIMEOUT_MS, root } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { type Speedup, speedUpRules } from './time-scale.ts';

const SCRIPT = join(root, 'test', 'services', 'prometheus.sh');
/** The script's `lib`. */
export const PROGRAMS: string = join(cacheDirectory, 'services', 'prometheus');
export const RULES_FILE: string = join(root, 'deploy', 'prometheus', 'alerts.yml');
/** The longest scrape interval that the rules support. It is sped up with them. */
const SCRAPE_INTERVAL_MS = 30_000;

export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export class Prometheus {
  readonly url: string;
  readonly scrapeIntervalMs: number;

  private constructor(port: number, scrapeIntervalMs: number) {
    this.url = `http://127.0.0.1:${port}`;
    this.scrapeIntervalMs = scrapeIntervalMs;
  }

  /**
   * Starts a server that evaluates the shipped rules faster. It stops when this process exits.
   * @param jobs the `host:port` targets of each job
   */
  static async start(
    directory: string,
    jobs: Readonly<Record<string, readonly string[]>>,
    speedup: Speedup,
  ): Promise<Prometheus> {
    const home = join(directory, 'prometheus');
    mkdirSync(home);
    writeFileSync(join(home, 'alerts.yml'), speedUpRules(readFileSync(RULES_FILE, 'utf8'), speedup));
    const intervalMs = Math.round(SCRAPE_INTERVAL_MS / speedup.expressions);
    const config = {
      global: { scrape_interval: `${intervalMs}ms`, evaluation_interval: `${Math.round(intervalMs / 2)}ms` },
      rule_files: ['alerts.yml'],
      scrape_configs: Object.entries(jobs).map(([job_name, targets]) => ({
        job_name,
        static_configs: [{ targets }],
      })),
    };
    const configFile = join(home, 'prometheus.yml');
    writeFileSync(configFile, JSON.stringify(config));
    const port = await freePort();
    const env = { SERVICES_DIR: directory, PROMETHEUS_PORT: String(port), PROMETHEUS_CONFIG: configFile };
    // This runs before other exit listeners, which may remove the directory with the PID file.
    process.prependOnceListener('exit', () =>
      execFileSync(SCRIPT, ['stop'], { env: { ...process.env, ...env }, stdio: 'ignore' }),
    );
    await runCommand(SCRIPT, ['start'], { env });
    return new Prometheus(port, intervalMs);
  }

  /** Evaluates an instant query. Rejects if the query is invalid. */
  async query(query: string): Promise<Sample[]> {
    type Data = { result: { metric: Record<string, string>; value: [number, string] }[] };
    const { result } = await this.#get<Data>(`query?query=${encodeURIComponent(query)}`);
    return result.map(({ metric, value }) => ({
      labels: metric,
      value: Number(value[1].replace('Inf', 'Infinity')),
    }));
  }

  /** Returns the values of a query, keyed by the value of one label. */
  async valuesBy(label: string, query: string): Promise<Record<string, number>> {
    const samples = await this.query(query);
    const values = Object.fromEntries(samples.map(({ labels, value }) => [labels[label] ?? '', value]));
    if (Object.keys(values).length < samples.length)
      throw new Error(`${query} has several series for one ${label}: ${JSON.stringify(samples)}`);
    return values;
  }

  /** Returns the labels of the job's pending and firing alerts. `alertstate` says which. */
  async alerts(job: string): Promise<Sample['labels'][]> {
    return (await this.query(`ALERTS{${alertMatchers(job)}}`)).map(({ labels }) => labels);
  }

  /** Returns the names of the job's alerts that have fired at any time since `sinceMs` (Unix time). */
  async firedSince(job: string, sinceMs: number): Promise<string[]> {
    const history = `ALERTS{${alertMatchers(job)},alertstate="firing"}[${Date.now() - sinceMs + 1}ms]`;
    return Object.keys(await this.valuesBy('alertname', `sum by (alertname) (count_over_time(${history}))`));
  }

  /** Returns the error of each rule whose last evaluation failed. */
  async ruleErrors(): Promise<string[]> {
    type Data = { groups: { rules: { name: string; lastError?: string }[] }[] };
    const rules = (await this.#get<Data>('rules')).groups.flatMap((group) => group.rules);
    return rules.flatMap(({ name, lastError }) => (lastError === undefined ? [] : [`${name}: ${lastError}`]));
  }

  async #get<Data>(path: string): Promise<Data> {
    const response = await fetch(`${this.url}/api/v1/${path}`);
    const { data, error } = (await response.json()) as { data: Data; error?: string };
    if (error !== undefined) throw new Error(`Prometheus rejected ${decodeURIComponent(path)}: ${error}`);
    return data;
  }
}

/** @throws MissingToolError if the machine has no apt */
export async function installPrometheus(): Promise<void> {
  requireCommand(['apt-get'], 'download Prometheus');
  await runCommand(SCRIPT, ['install'], { deadlineMs: INSTALL_TIMEOUT_MS });
}

/** Rejects with promtool's output if it reports a problem. */
export function promtool(args: readonly string[], input?: string): Promise<string> {
  return runCommand(join(PROGRAMS, 'promtool'), args, { input });
}

/** The job `local` uses the machine's own disk, which may really be almost full. */
function alertMatchers(job: string): string {
  return job === 'local' ? 'job="local",alertname!="MoldauDiskSpaceLow"' : `job="${job}"`;
}
