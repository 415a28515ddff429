// Checks that the chart accepts and rejects the right values. Needs no control plane.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { condaProgram, TIMEOUT_MS } from './programs.ts';

export const CHART = join(root, 'deploy', 'helm', 'moldau');

const CLUSTER = 'engine=cluster,cluster.postgresSecret.name=p,cluster.encoderSecret.name=e';
const EXPOSED = 'external.allowInsecure=true,external.type';

/** Pairs of a `--set` argument and a text that the error must contain. */
const REJECTED: readonly (readonly [string, string])[] = [
  ['image.repository=', '/image/repository'],
  ['enabled=false', 'condition: moldau.enabled'],
  ['replicas=3', "'replicas' not allowed"],
  ['tls.enabled=false,tls.secret=t', '/tls/secret'],
  ['tls.caKey=root.pem', '/tls/caKey'],
  ['sasl.enabled=false,sasl.adminSecret.name=a', '/sasl/adminSecret/name'],
  ['cluster.bucket=s3://b', '/cluster/bucket'],
  ['cluster.replicas=5', '/cluster/replicas'],
  ['engine=cluster', '/cluster/postgresSecret/name'],
  ['cluster.encoderSecret.name=e', '/cluster/encoderSecret/name'],
  ['engine=cluster,cluster.postgresSecret.name=p', 'cluster.encoderSecret.name'],
  ['config.password\\.encoder\\.secret=secret', '/config/password.encoder.secret'],
  [`${CLUSTER},local.existingClaim=c`, '/local/existingClaim'],
  [`${CLUSTER},config.broker\\.rack=a`, '/config/broker.rack'],
  [`${CLUSTER},${EXPOSED}=LoadBalancer,external.host=same.example`, '/external/host'],
  [`${CLUSTER},${EXPOSED}=NodePort,cluster.replicas=11`, '/cluster/replicas'],
  [`${EXPOSED}=NodePort,external.firstNodePort=30092`, '/external/firstNodePort'],
  ['external.type=NodePort,tls.secret=t,sasl.enabled=false', '/sasl/enabled'],
  ['external.type=NodePort', '/tls/secret'],
  ['config.node\\.id=1', '/config/node.id'],
  ['config.ssl\\.key\\.password=secret', '/config/ssl.key.password'],
  ['monitoring.serviceMonitor.enabled=true', '/credentialsSecret'],
  ['project.file=moldau.yaml', '--set-file'],
  ['sasl.enabled=false,project.file=connectors:', 'connect.allowAnonymous'],
  ['collector.ingress.tlsSecret=t', 'needs a host'],
  ['sasl.enabled=false,collector.ingress.host=clicks.example', 'connect.allowAnonymous'],
  ['collector.trustedProxies={nginx}', '/collector/trustedProxies'],
  [`${CLUSTER},local.backup.bucket=s3://b`, 'needs the local engine'],
  ['local.backup.restore=latest', 'needs a bucket'],
  ['local.backup.bucket=s3://b', 'keySecret.name'],
  ['s3.region=r', 'need cluster.bucket'],
  ['ports.http=9092', 'must differ'],
  ['monitoring.rules=alerts.yml', '--set-file'],
];

export function helm(command: string, values: string, ...flags: string[]): Promise<string> {
  const args = [command, CHART, '--set', `image.repository=moldau,${values}`, ...flags];
  return runCommand(condaProgram('helm'), args, { deadlineMs: TIMEOUT_MS });
}

export async function checkChartValues(directory: string): Promise<void> {
  await checkAsDependency(join(directory, 'parent-chart'));
  await helm('lint', 'local.existingClaim=c', '--strict');
  for (const [values, text] of REJECTED) {
    const output = await helm('template', values).catch((error: Error) => error.message);
    // The message starts with the command line, which contains the values.
    assert.ok(output.split('Error:')[1]?.includes(text), `${values} gave: ${output.slice(0, 1000)}`);
  }

  const secured = /INTERNAL:SASL_SSL.*super\.users=User:admin/s;
  const generated = await helm('template', 'logLevel=info');
  assert.match(generated, secured);
  assert.equal(generated.match(/^kind: Secret$/gm)?.length, 2);
  const named = await helm('template', 'tls.secret=t,sasl.adminSecret.name=a');
  assert.match(named, secured);
  assert.doesNotMatch(named, /kind: Secret|moldau-admin|moldau-certificate/);

  // Kubernetes restarts the brokers only if their pod template changes.
  const statefulSet = (partitions: number): Promise<string> =>
    helm('template', `config.num\\.partitions=${partitions}`, '--show-only=templates/statefulset.yaml');
  assert.equal(await statefulSet(2), await statefulSet(2), 'an upgrade without a change restarts no broker');
  assert.notEqual(await statefulSet(2), await statefulSet(3), 'a changed config restarts the brokers');

  for (const revision of [1, 2]) {
    const job = await helm('template', `project.file=topics:,project.confirmRevision=${revision}`);
    assert.equal(job.includes('--yes'), revision === 1);
  }
  assert.match(await helm('template', 'connect.existingClaim=c'), /--connect-dir.*claimName: "c"/s);
  assert.doesNotMatch(await helm('template', 'connect.enabled=false'), /collector/);
  assert.doesNotMatch(await helm('template', 'connect.allowAnonymous=true'), /Ingress|trusted-proxies/);
  const ingress = 'connect.allowAnonymous=true,collector.ingress.host=clicks.example';
  assert.match(await helm('template', ingress), /trusted-proxies=private\n.*kind: Ingress/s);
  const proxies = `${ingress},collector.trustedProxies={private,35.191.0.0/16}`;
  assert.match(await helm('template', proxies), /trusted-proxies=private,35.191.0.0\/16\n/);

  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  const rendered = await helm('template', CLUSTER, '--kube-version=1.35.0');
  assert.ok(rendered.includes(`image: "moldau:${version}"`), 'appVersion is the package version');
  assert.match(rendered, /--rack=\$\(ZONE\)/);
  assert.doesNotMatch(rendered, /ClusterRole|read-zone|--bucket/);
  assert.match(rendered, /initContainers:[^]*command: \[sleep, "30"\]/, 'a new pod waits for DNS caches');
}

async function checkAsDependency(parent: string): Promise<void> {
  cpSync(CHART, join(parent, 'charts', 'moldau'), { recursive: true });
  const dependencies = [{ name: 'moldau', version: '*', condition: 'moldau.enabled' }];
  const chart = { apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies };
  writeFileSync(join(parent, 'Chart.yaml'), JSON.stringify(chart));
  for (const isEnabled of [true, false]) {
    const values = `moldau.enabled=${isEnabled},moldau.image.repository=moldau,global.team=shop`;
    const args = ['template', 'shop', parent, '--set', values];
    const output = await runCommand(condaProgram('helm'), args, { deadlineMs: TIMEOUT_MS });
    assert.equal(output.includes('kind: StatefulSet'), isEnabled);
  }
}
