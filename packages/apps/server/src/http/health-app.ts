// Serves the health report at /health.
//
// Invariant: the status code is 200 even if the report has problems, so that a probe which is pointed at this
// path by mistake cannot restart every broker during a shared outage.
import { COMPLETE_REPORT_WAIT_MS } from '@moldau/broker/health';
import type { HttpApp, HttpEnv } from '@moldau/http';
import { Hono } from 'hono';
import type { BrokerHost } from '../brokers/broker-host.ts';

export function createHealthApp(brokers: BrokerHost): HttpApp {
  return new Hono<HttpEnv>().get('/health', async (c) => {
    // Wait for slow probes only if the report would otherwise claim that there is no problem.
    const quick = await brokers.reportHealth();
    const report = quick.status === 'critical' ? quick : await brokers.reportHealth(COMPLETE_REPORT_WAIT_MS);
    return c.json(report, 200, { 'cache-control': 'no-store' });
  });
}
