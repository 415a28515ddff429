// The configs of a client metrics subscription (KIP-714).
import type { ConfigDefinition } from '../config-definition.ts';

export const CLIENT_METRICS_CONFIGS: readonly ConfigDefinition[] = [
  {
    name: 'interval.ms',
    type: 'INT',
    default: '300000',
    supported: true,
    dynamic: 'cluster-wide',
    documentation: 'How often a client pushes its metrics, in ms. The range is 100 to 3600000.',
  },
  {
    name: 'match',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'Selects the clients, as a list of `selector=regular expression`. Every expression must match ' +
      'its entire value. The selectors are client_instance_id, client_id, client_software_name, ' +
      'client_software_version, client_source_address and client_source_port. An empty list matches ' +
      'all clients.',
  },
  {
    name: 'metrics',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The name prefixes of the metrics that clients push. `*` selects all metrics, and an empty ' +
      'list selects none.',
  },
];
