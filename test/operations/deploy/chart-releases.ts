// Installs and upgrades the chart for each engine, and uses the brokers with kcat.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@moldau/runtime/test-support';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { BUCKET, type Services } from '../../harness/services.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { type Kubernetes, type KubernetesApi, send } from './kubernetes.ts';
import { bootstrapServers, choosePorts, exposeStore, PASSWORD, Release, RETRY } from './release.ts';
import { DNS_ANNOTATION, type Service, type Strings, ZONE_LABEL } from './resources.ts';

const PROJECT = {
  file: `name: shop
topics: { clicks: { partitions: 1 }, visits: { partitions: 1 } }
schemas: { clicks-value: ./schemas/click.avsc }
connectors:
  collect: { connector.class: http, topic: visits }
  archive: { connector.class: archive, topics: visits, commit.interval.ms: 5000 }
  hook: { connector.class: webhook, topics: clicks, http.url: "\${env:HOOK_URL}" }
services:
  api: { produces: [clicks], password: "\${env:API_PASSWORD}" }
`,
  files: { 'schemas/click.avsc': '"string"' },
  secret: 'project',
};
const PROJECT_SECRET = { HOOK_URL: 'http://hook.invalid/', API_PASSWORD: 'correct-horse-battery' };
const MONITORING = 'monitoring.coreos.com';
/** The pause between two clicks during the rolling upgrade. */
const CLICK_INTERVAL_MS = 100;

/** Creates schemaless stand-ins for the Prometheus Operator's resource types. */
export async function defineMonitoringTypes(api: KubernetesApi): Promise<void> {
  for (const kind of ['ServiceMonitor', 'PrometheusRule']) {
    const plural = `${kind.toLowerCase()}s`;
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    const versions = [{ name: 'v1', served: true, storage: true, schema }];
    await api.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      metadata: { name: `${plural}.${MONITORING}` },
      spec: { group: MONITORING, scope: 'Namespaced', names: { kind, plural }, versions },
    });
  }
}

export async function checkLocalEngine(kubernetes: Kubernetes): Promise<void> {
  const release = await Release.create(kubernetes, 'local', {
    project: PROJECT_SECRET,
    other: { url: 'postgres://other.invalid/moldau' },
  });
  const ports = await choosePorts();
  const unsecured = { ports, tls: { enabled: false }, sasl: { enabled: false } };
  const connect = { allowAnonymous: true };
  const collector = { ingress: { host: 'clicks.example.test', className: 'nginx', tlsSecret: 'clicks' } };
  const notes = await release.deploy({ ...unsecured, connect, collector, project: PROJECT });
  await release.checkCollectors();
  const bootstrap = bootstrapServers(notes);
  const subjects = `${/schema\.registry\.url=(\S+)/.exec(notes)![1]}/subjects`;
  assert.equal(await release.client(['curl', '-fsS', '--noproxy', '*', subjects]), '["clicks-value"]');
  const kcat = ['kcat', '-b', bootstrap];
  await release.client([...kcat, '-P', '-t', 'orders'], 'one\ntwo\n');

  // A change of only the config file must restart the broker.
  const config = { 'log.retention.ms': 1_209_600_000 };
  await release.deploy({ ...unsecured, config, connect, project: PROJECT });
  await release.waitForConnector('http', ports.http);
  const describe = ['/opt/moldau/bin/moldau', 'configs', 'get', 'broker', '0', '-b', bootstrap, '-o', 'json'];
  assert.match(await release.client(describe), /1209600000/);

  await release.deploy({ ...unsecured, config, external: { type: 'NodePort', allowInsecure: true } });
  assert.equal(await release.client([...kcat, '-C', '-e', '-t', 'orders']), 'one\ntwo\n');
  const service = await kubernetes.api.call<Service>('GET', `${release.path}/services/moldau-0-external`);
  const [pod] = await release.pods();
  assert.deepEqual(await release.advertised(['kcat', '-b', `${pod!.status.podIP}:${ports.external}`]), [
    `0 ${pod!.status.hostIP}:${service.spec.ports[0]!.nodePort}`,
  ]);

  const cluster = { postgresSecret: { name: 'other' } };
  await assert.rejects(
    release.deploy({ ...unsecured, engine: 'cluster', cluster }),
    /StatefulSet.* is invalid/,
  );
}

/** The ownership moves from a secured release to a second one, and then to a restored release. */
export async function checkRecovery(kubernetes: Kubernetes, services: Services): Promise<void> {
  const directory = mkdtempSync(join(kubernetes.directory, 'recovery-'));
  const { s3, keys } = await exposeStore(kubernetes, services);
  const tls = await createTlsSecret(directory, ['source', 'target', 'restored']);
  const secrets = {
    s3: keys,
    admin: { password: PASSWORD },
    tls,
    backup: { key: randomBytes(32).toString('hex') },
  };
  const values = {
    ports: await choosePorts(),
    s3,
    tls: { secret: 'tls' },
    sasl: { adminSecret: { name: 'admin' } },
  };
  writeFileSync(join(directory, 'password'), PASSWORD);
  const login = `--tls-ca ${directory}/tls.crt --sasl scram-sha-512 --sasl-user admin --sasl-password-file ${directory}/password`;
  const install = async (namespace: string, local: object, extraArgs: string[] = []) => {
    const release = await Release.create(kubernetes, namespace, secrets);
    const address = bootstrapServers(await release.deploy({ ...values, local, extraArgs }));
    const moldau = (args: string, input?: string): Promise<string> =>
      release.client(`/opt/moldau/bin/moldau ${args} -b ${address} ${login}`.split(' '), input);
    const restart = () =>
      release.deploy({ ...values, local, extraArgs, podAnnotations: { restarted: 'true' } });
    return { address, moldau, restart };
  };

  const backup = { bucket: `s3://${BUCKET}/backup`, keySecret: { name: 'backup' }, retention: '2d' };
  const source = await install('source', { backup });
  await source.moldau('produce orders', 'one\n');
  const target = await install('target', { backup }, [`--move-from=${source.address}`]);
  // The guide says to wait until the copy has caught up.
  await eventually(() => target.moldau('move switch --dry-run'), RETRY);
  assert.match(await target.moldau('move switch'), /without loss/);
  await target.moldau('produce orders', 'two\n');
  // A shutdown stores a last point.
  await target.restart();

  const restored = await install('restored', { backup: { ...backup, restore: 'latest' } });
  assert.match(await restored.moldau('takeover --yes'), /is now the owner/);
  await restored.moldau('produce orders', 'three\n');
  await restored.restart();
  assert.equal(await restored.moldau('consume orders --exit'), 'one\ntwo\nthree\n');
}

/** Resolves to the numbers of clicks during the rolling upgrade. */
export async function checkClusterEngine(kubernetes: Kubernetes, services: Services): Promise<string> {
  const { api, nodes, directory } = kubernetes;
  await defineMonitoringTypes(api);
  const { s3, keys } = await exposeStore(kubernetes, services);
  const tls = await createTlsSecret(directory, ['cluster']);
  const release = await Release.create(kubernetes, 'cluster', {
    postgres: {
      url: `postgres://postgres@${await nodes.exposePort(services.primaryPort)}/postgres?sslmode=disable`,
    },
    s3: keys,
    encoder: { key: 'e'.repeat(64) },
    admin: { username: 'admin', password: PASSWORD },
    tls,
    project: PROJECT_SECRET,
  });
  // All pods can mount it, because real nodes are a single one, and the stand-in ignores the access mode.
  await api.call('POST', `${release.path}/persistentvolumeclaims`, {
    metadata: { name: 'archive' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  const ports = await choosePorts();
  const host = 'kafka-{id}.example.test';
  const values = {
    engine: 'cluster',
    cluster: {
      postgresSecret: { name: 'postgres' },
      encoderSecret: { name: 'encoder' },
      startupDelaySeconds: nodes.dnsCacheSeconds,
      minReadySeconds: 0,
      zones: { whenUnsatisfiable: 'DoNotSchedule' },
    },
    ports,
    config: { 'num.partitions': 6 },
    connect: { existingClaim: 'archive' },
    tls: { secret: 'tls' },
    sasl: { adminSecret: { name: 'admin' } },
    external: { type: 'LoadBalancer', host, annotations: { [DNS_ANNOTATION]: host } },
    monitoring: { serviceMonitor: { enabled: true, credentialsSecret: 'admin' } },
  };
  const bootstrap = bootstrapServers(await release.deploy({ ...values, project: PROJECT }));

  const [ca, passwordFile] = [join(directory, 'tls.crt'), join(directory, 'password')];
  writeFileSync(passwordFile, PASSWORD);
  const kcat = (address: string): string[] =>
    [
      ['kcat', '-b', address, '-Xsecurity.protocol=SASL_SSL', `-Xssl.ca.location=${ca}`],
      ['-Xssl.endpoint.identification.algorithm=https', '-Xsasl.mechanism=SCRAM-SHA-512'],
      ['-Xsasl.username=admin', `-Xsasl.password=${PASSWORD}`],
    ].flat();
  const external = kcat(`kafka-1.example.test:${ports.external}`);
  const listed = await api.list<{ metadata: { name: string; labels: Strings } }>('/api/v1/nodes');
  const zones = new Map(listed.map(({ metadata }) => [metadata.name, metadata.labels[ZONE_LABEL]]));
  const checkBrokers = async (): Promise<void> => {
    const expected = (await release.pods()).map(({ spec }, id) => ({ id, rack: zones.get(spec.nodeName!) }));
    const racks = new Set(expected.map(({ rack }) => rack));
    assert.deepEqual(racks, new Set(zones.values()), 'each zone has a broker');
    const list = [
      ['/opt/moldau/bin/moldau', 'brokers', 'list', '-o', 'json', '-b', bootstrap, '--tls-ca', ca],
      ['--sasl', 'scram-sha-512', '--sasl-user', 'admin', '--sasl-password-file', passwordFile],
    ].flat();
    await eventually(async () => {
      const { brokers } = JSON.parse(await release.client(list)) as {
        brokers: { id: number; rack: string }[];
      };
      assert.deepEqual(
        brokers.map(({ id, rack }) => ({ id, rack })),
        expected,
      );
    }, RETRY);
  };
  await checkBrokers();
  await eventually(async () => {
    const expected = [0, 1, 2].map((id) => `${id} kafka-${id}.example.test:${ports.external}`);
    assert.deepEqual(await release.advertised(external), expected);
  }, RETRY);
  const records = Array.from({ length: 60 }, (_, index) => `${index}:${index}`).toSorted();
  const produce = ['-P', '-t', 'orders', '-K:', '-Xenable.idempotence=true'];
  await release.client([...external, ...produce], records.join('\n'));
  await checkDisruptionBudget(api, release);

  const identity = await release.exec(['/opt/moldau/bin/moldau', 'cluster', 'identity', '-o', 'json']);
  assert.match(identity, /"secretsKey": *"encrypted"/);

  // The upgrade adds a bucket. It replaces every pod, and with it every data directory.
  const installed = await release.podUids();
  const bucket = `s3://${BUCKET}/cluster`;
  const cluster = { ...values.cluster, bucket, zones: { ...values.cluster.zones, source: 'podLabel' } };
  const { accepted, errors, slowestMs } = await clickUntilAccepted(release, () =>
    release.deploy({ ...values, cluster, s3, project: PROJECT }, ...MONITORING_FILES),
  );
  const refused = [`${errors.length} refused`, ...new Set(errors)].join('\n  ');
  await release.waitForArchive('/var/lib/moldau-connect/archive', 'visits', accepted);
  const upgraded = await release.podUids();
  assert.ok(upgraded.every((uid) => !installed.includes(uid)));
  await checkBrokers();
  await release.waitForConnector('https', ports.http);
  await release.checkCollectors();
  await checkMonitoring(api, release, tls['ca.crt']!);

  await assert.rejects(release.deploy(values), /cannot give up its bucket\. Set cluster\.bucket=s3:/);
  await release.deploy({ ...values, s3, cluster: { ...cluster, replicas: 2 } });
  await eventually(async () => assert.deepEqual(await release.podUids(), upgraded.slice(0, 2)), RETRY);
  // In the hosts file, the bootstrap name can still lead to the removed pod.
  const internal = kcat(`moldau-0.moldau-brokers.cluster.svc.cluster.local:${ports.internal}`);
  const consumed = await release.client([...internal, '-C', '-e', '-t', 'orders', '-K:']);
  assert.deepEqual(consumed.trim().split('\n').toSorted(), records);
  return `${accepted.length} clicks were accepted and archived during the upgrade (slowest: ${slowestMs} ms), and ${refused}`;
}

/**
 * Sends clicks of different visitors until the operation has ended. It repeats each click until it is
 * accepted, as the browser's script does.
 */
async function clickUntilAccepted(
  release: Release,
  operation: () => Promise<unknown>,
): Promise<{ accepted: string[]; errors: string[]; slowestMs: number }> {
  const ended = new AbortController();
  const clicks: Promise<unknown>[] = [];
  const accepted: string[] = [];
  const errors: string[] = [];
  let slowestMs = 0;
  const click = async (visitor: string): Promise<void> => {
    const startMs = performance.now();
    const attempt = () =>
      release.click(visitor).catch((error: Error) => {
        errors.push(error.message);
        throw error;
      });
    await eventually(attempt, RETRY);
    accepted.push(visitor);
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - startMs));
  };
  const sendClicks = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      clicks.push(click(`visitor-${clicks.length}`));
      // Its rejection is awaited after the operation.
      clicks.at(-1)!.catch(() => {});
      await stimulusDelay(CLICK_INTERVAL_MS);
    }
  };
  await Promise.all([operation().finally(() => ended.abort()), sendClicks()]);
  await Promise.all(clicks);
  return { accepted, errors, slowestMs };
}

/** Creates a self-signed certificate with the names that docs/operations/kubernetes.md lists. */
async function createTlsSecret(
  directory: string,
  namespaces: readonly string[],
): Promise<Record<string, string>> {
  const names = namespaces
    .map((namespace) => `${namespace}.svc.cluster.local`)
    .map((domain) => `DNS:moldau.${domain},DNS:*.moldau-brokers.${domain}`)
    .concat('DNS:*.example.test')
    .join(',');
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt';
  const args = [...request.split(' '), '-subj', '/CN=moldau', '-addext', `subjectAltName=${names}`];
  await runCommand('openssl', args, { cwd: directory });
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
  return { 'tls.crt': read('tls.crt'), 'tls.key': read('tls.key'), 'ca.crt': read('tls.crt') };
}

async function checkDisruptionBudget(api: KubernetesApi, release: Release): Promise<void> {
  const path = '/apis/policy/v1/namespaces/cluster/poddisruptionbudgets/moldau';
  await eventually(async () => {
    const { status } = await api.call<{ status: Record<string, unknown> }>('GET', path);
    assert.deepEqual([status['currentHealthy'], status['disruptionsAllowed']], [3, 1]);
  }, RETRY);
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'moldau-0' } };
  await api.call('POST', `${release.path}/pods/moldau-0/eviction?dryRun=All`, eviction);
}

const RULES = join(root, 'deploy', 'prometheus', 'alerts.yml');
const DASHBOARD = join(root, 'deploy', 'grafana', 'moldau.json');
const MONITORING_FILES = [
  `--set-file=monitoring.rules=${RULES}`,
  `--set-file=monitoring.dashboard=${DASHBOARD}`,
];

interface ServiceMonitor {
  readonly spec: {
    readonly selector: { matchLabels: Record<string, string> };
    readonly endpoints: [{ port: string; path: string; scheme: string; tlsConfig: { serverName: string } }];
  };
}

/** Scrapes every broker as the ServiceMonitor specifies, and compares the rules and the dashboard. */
async function checkMonitoring(api: KubernetesApi, release: Release, ca: string): Promise<void> {
  const group = `/apis/${MONITORING}/v1/namespaces/cluster`;
  const { spec } = await api.call<ServiceMonitor>('GET', `${group}/servicemonitors/moldau`);
  const selector = Object.entries(spec.selector.matchLabels).map((label) => label.join('='));
  const selected = await api.list<Service>(`${release.path}/services?labelSelector=${selector.join(',')}`);
  assert.deepEqual(
    selected.map(({ metadata }) => metadata.name),
    ['moldau-brokers'],
  );
  const [{ port, path, scheme, tlsConfig }] = spec.endpoints;
  for (const pod of await release.pods()) {
    const { containerPort } = pod.spec.containers[0].ports.find(({ name }) => name === port)!;
    const url = `${scheme}://${pod.status.podIP}:${containerPort}${path}`;
    const options = { ca, servername: tlsConfig.serverName };
    assert.equal((await send(url, options)).status, 401);
    assert.match((await send(url, { ...options, auth: `admin:${PASSWORD}` })).body, /^moldau_build_info/m);
  }

  const rules = JSON.stringify(await api.call('GET', `${group}/prometheusrules/moldau`));
  assert.equal(rules.match(/"alert":/g)?.length, readFileSync(RULES, 'utf8').match(/- alert:/g)!.length);
  const configMap = `${release.path}/configmaps/moldau-dashboard`;
  const { data } = await api.call<{ data: Record<string, string> }>('GET', configMap);
  assert.equal(data['moldau.json'], readFileSync(DASHBOARD, 'utf8'));
}
