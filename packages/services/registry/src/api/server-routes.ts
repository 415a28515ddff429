// The routes that describe the server. They reveal nothing about subjects, so every caller may use them.

import type { Route } from './route.ts';

/** The release of Confluent's API that the registry implements. Tools select features by this version. */
const API_VERSION = '8.0.0';
/** Confluent's default name for a group of registry processes. */
const REGISTRY_CLUSTER = 'schema-registry';

const publicRoute = (action: string, path: string, describe: (clusterId: string) => object): Route => ({
  action,
  method: 'GET',
  path,
  operation: 'DESCRIBE',
  resource: 'results',
  skipsSync: true,
  handle: ({ clusterId }) => ({ json: describe(clusterId) }),
});

const root = publicRoute('Root', '/', () => ({}));

export const serverRoutes: readonly Route[] = [
  root,
  { ...root, method: 'POST' },
  publicRoute('GetClusterId', '/v1/metadata/id', (clusterId) => ({
    id: '',
    scope: {
      path: [],
      clusters: { 'kafka-cluster': clusterId, 'schema-registry-cluster': REGISTRY_CLUSTER },
    },
  })),
  publicRoute('GetServerVersion', '/v1/metadata/version', () => ({
    version: API_VERSION,
    commitId: 'moldau',
  })),
  publicRoute('GetDeployment', '/v1/metadata/deployment', () => ({ attributes: [] })),
];
