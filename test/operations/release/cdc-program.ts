// Runs a connector of @moldau/cdc in @moldau/connect. Each package bundles its own copy of the connector API,
// so this shows that their types fit together, and that the connector finds its driver.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { checkConnectors, ConfigError, verifySources } from '@moldau/connect';

const shop = {
  'connector.class': 'postgres-source',
  'connection.url': 'postgres://app@127.0.0.1:1/shop',
  'topic.prefix': 'shop',
};
await assert.rejects(
  checkConnectors({ connectors: { shop } }),
  (error) => error instanceof ConfigError && error.message.includes('plugins: cdcConnectors'),
);
const problems = await verifySources({ connectors: { shop }, plugins: cdcConnectors });
assert.match(problems.join(), /ECONNREFUSED/);
process.stdout.write('verified\n');
