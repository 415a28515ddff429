// The types that describe a panel, and the builders of its PromQL queries.

export interface Panel {
  readonly title: string;
  readonly description: string;
  /** A Grafana unit id. */
  readonly unit: string;
  /** PromQL queries, keyed by legend format. */
  readonly queries: Readonly<Record<string, string>>;
  /**
   * Shows the current value instead of a graph. With `warning` or `critical`, any value above 0 is colored.
   */
  readonly stat?: 'neutral' | 'warning' | 'critical';
  /** The text for a panel without data, if that is the normal state. */
  readonly noValue?: string;
}

export interface Row {
  readonly title: string;
  readonly collapsed: boolean;
  readonly panels: readonly Panel[];
}

// Label matchers. Any process may report a cluster-wide value or a group, so those ignore `$instance`.
export const CLUSTER = 'namespace=~"$namespace", job="$job"';
export const PROCESSES = `${CLUSTER}, instance=~"$instance"`;
export const TOPICS = `${PROCESSES}, topic=~"$topic"`;
export const GROUPS = `${CLUSTER}, consumergroup=~"$group"`;
export const GROUP_TOPICS = `${GROUPS}, topic=~"$topic"`;
export const PRODUCE = `${PROCESSES}, api="Produce"`;
export const NON_WAITING = `${PROCESSES}, api!~"Fetch|ShareFetch|JoinGroup|SyncGroup"`;
export const WORKERS = 'namespace=~"$namespace", job=~"$connect"';

const MAX_SERIES = 10;

const sumBy = (labels: string, query: string): string =>
  labels === '' ? `sum(${query})` : `sum by (${labels}) (${query})`;
export const sum = (metric: string, by = '', matchers = PROCESSES): string =>
  sumBy(by, `${metric}{${matchers}}`);
export const rate = (metric: string, by = '', matchers = PROCESSES): string =>
  sumBy(by, `rate(${metric}{${matchers}}[$__rate_interval])`);
export const quantile = (q: number, histogram: string, by = '', matchers = PROCESSES): string =>
  `histogram_quantile(${q}, ${rate(`${histogram}_bucket`, by === '' ? 'le' : `le, ${by}`, matchers)})`;
export const ratio = (dividend: string, divisor: string): string => `${dividend} / ${divisor}`;
export const top = (query: string): string => `topk(${MAX_SERIES}, ${query})`;
