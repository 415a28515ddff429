// The configs of a client metrics subscription (KIP-714).
import { int, list } from '../config-definition.ts';

export const CLIENT_METRICS_CONFIGS = {
  intervalMs: int('interval.ms', 300_000, {
    doc: 'How often a client pushes its metrics, in ms. The range is 100 to 3600000.',
  }),
  match: list('match', '', {
    doc:
      'Selects the clients, as a list of `selector=regular expression`. A client is selected if each ' +
      'expression matches the entire value of that client attribute. The selectors are ' +
      'client_instance_id, client_id, client_software_name, client_software_version, ' +
      'client_source_address and client_source_port. An empty list matches all clients.',
  }),
  metrics: list('metrics', '', {
    doc:
      'The name prefixes of the metrics that clients push. `*` selects all metrics, and an empty list ' +
      'selects none.',
  }),
};
