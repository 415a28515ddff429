// Runs the connectors of a checkout. Arguments: CHECKOUT BROKER CONFIGS_AS_JSON COLLECTOR_PORT.
import { join } from 'node:path';
import type * as Connect from '@moldau/connect';

const [checkout = '', broker = '', configs = '', port] = process.argv.slice(2);
const { startConnectors } = (await import(
  join(checkout, 'packages/services/connect/src/index.ts')
)) as typeof Connect;
const connectors = JSON.parse(configs) as Connect.ConnectorsOptions['connectors'];
const collector = { host: '127.0.0.1', port: Number(port) };
const running = await startConnectors({ kafka: { brokers: [broker] }, connectors, collector });
// Node.js writes the profile of --cpu-prof only at a regular exit.
process.once('SIGTERM', () => process.exit());
process.stdout.write('READY\n');
await running.stopped;
