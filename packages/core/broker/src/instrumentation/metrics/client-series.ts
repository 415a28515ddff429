// Turns the metrics that clients have pushed (KIP-714) into Prometheus series.
//
//   org.apache.kafka.producer.flush.time.ns.total {node-id=1}
//     -> kafka_client_producer_flush_time_seconds_total{client_id="app",client_instance_id="...",node_id="1"}
//
// Invariants, whatever a client pushes:
// - Every name starts with `kafka_client_`, so a client cannot imitate a metric of the broker.
// - Names are valid, and no series appears twice. Prometheus would otherwise reject or misread the scrape.
// - An attribute cannot replace the labels that identify the client.
import type { ClientMetrics, ClientMetricsSnapshot } from '../client-metrics/client-metrics.ts';
import type { BrokerCollection } from './catalog.ts';

/** The maximum number of distinct metric names. The Java producer and consumer have about 250 together. */
export const MAX_CLIENT_METRIC_NAMES = 2000;
/** The maximum number of distinct attribute names per metric, over all clients. */
export const MAX_CLIENT_METRIC_ATTRIBUTES = 8;

const CLIENT_LABELS = ['client_id', 'client_instance_id', 'client_software_name'] as const;
/** Labels that Prometheus or --processes assigns or interprets. An attribute with such a name is renamed. */
const RESERVED_LABELS = new Set<string>([...CLIENT_LABELS, 'job', 'instance', 'process', 'le', 'quantile']);
const UNITS_PER_SECOND: Readonly<Record<string, number>> = { ms: 1e3, ns: 1e9 };

type PushedValue = ClientMetricsSnapshot['values'][number];

interface Family {
  readonly type: 'counter' | 'gauge';
  /** The attribute names, in the order in which they were first seen. */
  readonly attributes: string[];
  readonly values: number[];
  /** For each series, the values of CLIENT_LABELS and then those of all possible attributes. */
  readonly labelValues: string[];
}

/** Reports the series of all clients whose last push is not stale at `nowMs`, in ms since the Unix epoch. */
export async function collectClientSeries(
  out: BrokerCollection,
  metrics: ClientMetrics,
  nowMs: number,
): Promise<void> {
  const families = new Map<string, Family>();
  const clients = metrics.read(nowMs);
  let omitted = 0;
  for (const { client, values } of clients) {
    const identity = CLIENT_LABELS.map((label) => client[label] ?? '');
    // Different pushed names can have the same sanitized name.
    const seen = new Set<string>();
    await out.forEach(values, (value) => {
      if (!addSeries(families, seen, identity, value)) omitted += 1;
    });
  }
  await out.forEach(families, ([name, { type, attributes, values, labelValues }]) => {
    const unused = Array.from({ length: MAX_CLIENT_METRIC_ATTRIBUTES - attributes.length }, () => '');
    const labels = [...CLIENT_LABELS, ...attributes, ...unused];
    out.addFamily({ name, type, help: 'Pushed by a client (KIP-714).', labels, values, labelValues });
  });
  out.set('moldau_client_telemetry_clients', clients.length);
  out.set('moldau_client_telemetry_dropped_values_total', metrics.dropped);
  out.set('moldau_client_telemetry_omitted_series', omitted);
}

/** Returns false if the series is omitted because it is a duplicate or exceeds a limit. */
function addSeries(
  families: Map<string, Family>,
  seen: Set<string>,
  identity: readonly string[],
  pushed: PushedValue,
): boolean {
  const { name, divisor } = toMetricName(pushed);
  let family = families.get(name);
  if (family === undefined) {
    if (families.size >= MAX_CLIENT_METRIC_NAMES) return false;
    family = {
      type: pushed.kind === 'total' ? 'counter' : 'gauge',
      attributes: [],
      values: [],
      labelValues: [],
    };
    families.set(name, family);
  }
  const attributeValues = Array.from({ length: MAX_CLIENT_METRIC_ATTRIBUTES }, () => '');
  for (const [attribute, value] of pushed.attributes) {
    const label = toLabelName(attribute);
    let index = family.attributes.indexOf(label);
    if (index < 0) {
      if (family.attributes.length >= MAX_CLIENT_METRIC_ATTRIBUTES) return false;
      index = family.attributes.push(label) - 1;
    }
    attributeValues[index] = value;
  }
  const key = JSON.stringify([name, attributeValues]);
  if (seen.has(key)) return false;
  seen.add(key);
  family.values.push(pushed.value / divisor);
  family.labelValues.push(...identity, ...attributeValues);
  return true;
}

/** Returns the Prometheus name, and the divisor that converts a duration to seconds. */
function toMetricName({ name, kind }: PushedValue): { readonly name: string; readonly divisor: number } {
  const words = toWords(name.replace(/^org\.apache\.kafka\./, ''));
  const unit = words.findIndex((word) => Object.hasOwn(UNITS_PER_SECOND, word));
  const divisor = unit < 0 ? 1 : UNITS_PER_SECOND[words[unit]!]!;
  if (unit >= 0) words[unit] = 'seconds';
  if (kind === 'total' && words.at(-1) !== 'total') words.push('total');
  return { name: `kafka_client_${words.join('_')}`, divisor };
}

function toLabelName(attribute: string): string {
  const name = toWords(attribute).join('_');
  return /^[a-z]/.test(name) && !RESERVED_LABELS.has(name) ? name : `exported_${name}`;
}

const toWords = (name: string): string[] => name.toLowerCase().match(/[a-z0-9]+/g) ?? [];
