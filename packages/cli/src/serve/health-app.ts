// Serves the health report at /health.
//
// Invariant: the status code is 200 even if the report has problems, so that a probe which is pointed at this
// path by mistake cannot restart every broker during a shared outage.
import type { HttpApp, HttpEnv } from '@moldau/http';
import { Hono } from 'hono';
import type { BrokerHost } from './broker-host.ts';

/** Longer than the 10 seconds after which a probe of PostgreSQL or object storage fails. */
const MAX_WAIT_MS = 11_000;

export function createHealthApp(brokers: BrokerHost): HttpApp {
  return new Hono<HttpEnv>().get('/health', async (c) => {
    // Wait for slow probes only if the report would otherwise claim that there is no problem.
    const quick = await brokers.reportHealth();
    const report = quick.status === 'critical' ? quick : await brokers.reportHealth(MAX_WAIT_MS);
    return c.json(report, 200, { 'cache-control': 'no-store' });
  });
}
