// Serves the health report at /health.
//
// Invariant: the status code is 200 even if the report has problems, so that a probe which is pointed at this
// path by mistake cannot restart every broker during a shared outage.
import type { HealthReport } from '@moldau/broker';
import type { HttpApp, HttpEnv } from '@moldau/http';
import { Hono } from 'hono';
import type { BrokerHost } from './broker-host.ts';
import type { RegistryService } from './registry-service.ts';

/** Longer than the 10 seconds after which a probe of PostgreSQL or object storage fails. */
const MAX_WAIT_MS = 11_000;

export function createHealthApp(brokers: BrokerHost, registry: RegistryService): HttpApp {
  return new Hono<HttpEnv>().get('/health', async (c) => {
    // Wait for slow probes only if the report would otherwise claim that there is no problem.
    const quick = await brokers.reportHealth();
    const report = quick.status === 'critical' ? quick : await brokers.reportHealth(MAX_WAIT_MS);
    return c.json(withRegistry(report, await registry.findProblem()), 200, { 'cache-control': 'no-store' });
  });
}

function withRegistry(report: HealthReport, problem: string | undefined): HealthReport {
  if (problem === undefined) return report;
  const registry = {
    id: 'schema_registry',
    severity: 'critical',
    message: `The schema registry is unavailable. ${problem}`,
    action: 'Restore or correct its topic, but do not delete it. The registry recovers by itself.',
  } as const;
  // An outage of storage comes first, because it is the probable cause.
  const problems = [...report.problems, registry].toSorted(
    (a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'),
  );
  return { status: 'critical', problems };
}
