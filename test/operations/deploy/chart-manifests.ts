// Checks that the chart's manifests agree with each other, with the image and with `moldau serve`. Needs no
// control plane.
import assert from 'node:assert/strict';
import { COMMANDS, createFullProgram } from 'moldau/test-support';
import { validateCommandLine } from '../../../tools/doc-checks.ts';
import { NAMESPACE, NODE_IP, POSTGRES_URL, RenderedChart, type Selector } from './rendered-chart.ts';
import { type Service, type Strings, ZONE_LABEL } from './resources.ts';
import { imageInstruction, readFile, SECRET, serveSetup, SHUTDOWN_SECONDS } from './serve-setup.ts';

type ServiceSpec = Service['spec'] & { readonly publishNotReadyAddresses?: boolean };

const PROJECT = 'project.file=topics:';
const OWN_SECRETS = 'tls.secret=own-tls,sasl.adminSecret.name=own-admin,sasl.adminSecret.key=word';
const CLUSTER =
  `${OWN_SECRETS},engine=cluster,cluster.postgresSecret.name=own-postgres,` +
  'cluster.encoderSecret.name=own-encoder';
const S3 = 's3.endpoint=https://s3.example,s3.credentialsSecret=own-s3';
const OTHER_PORTS =
  'ports.internal=2001,ports.external=2002,ports.http=2003,ports.schemaRegistry=2004,ports.collector=2005';
/** The address of `moldau serve` that each named port of the container stands for. */
const PORT_NAMES: Strings = { INTERNAL: 'internal', EXTERNAL: 'external', registry: 'schema-registry' };

/** Each case renders the chart once, and runs the common checks and its own. */
export const MANIFEST_CASES: Readonly<Record<string, () => Promise<void>>> = {
  async 'by default, one broker has a claim, and requires TLS, a login and ACLs'() {
    const { chart, container, config, options, data, connect } = await renderAndCheck(PROJECT);
    assert.equal(chart.statefulSet.spec.replicas, 1);
    for (const path of [data, connect.directory!]) assert.equal(chart.findClaim(container, path), 'data');
    assert.deepEqual(
      [options.durability, options.consoleAllow, connect.mode],
      [undefined, undefined, 'auto'],
    );
    for (const { protocol } of config.listeners) assert.equal(protocol, 'SASL_SSL');
    assert.deepEqual([config.authorizerEnabled, config.allowEveryoneIfNoAclFound], [true, false]);
    assert.deepEqual([...config.superUsers], [`User:${options.users![0]!.name}`]);
    assert.deepEqual(chart.list('PodDisruptionBudget'), [], 'a budget would block every drain');
    // With another policy, Helm would replace the password and the certificate in an upgrade.
    for (const { metadata } of chart.list('Secret'))
      assert.equal(metadata.annotations?.['helm.sh/hook-delete-policy'], 'hook-failed');
  },

  async 'without TLS and SASL, a broker uses existing claims, and its configs keep their values'() {
    const claims = 'local.existingClaim=records,connect.existingClaim=files';
    const { chart, container, config, data, connect } = await renderAndCheck(
      `${PROJECT},${claims},tls.enabled=false,sasl.enabled=false,shutdownDelaySeconds=40,` +
        'config.log\\.retention\\.ms=604800001',
    );
    assert.equal(chart.findClaim(container, data), 'records');
    assert.equal(chart.findClaim(container, connect.directory!), 'files');
    assert.equal(config.originals.get('log.retention.ms'), '604800001');
    assert.equal(connect.mode, 'auto', 'connectors need connect.allowAnonymous');
  },

  async 'a restore fills the directory of the broker from its backup, with the same key and store'() {
    const backup = 'local.backup.bucket=s3://b/shop,local.backup.keySecret.name=own-backup';
    const { chart, options, data, launch } = await renderAndCheck(
      `${OWN_SECRETS},${S3},${backup},local.backup.retention=2d,local.backup.restore=2027-01-05T09:30Z`,
    );
    assert.deepEqual(
      [options.backup, options.backupKey, options.backupRetention, options.s3Endpoint],
      ['s3://b/shop', SECRET, 2 * 86_400_000, 'https://s3.example'],
    );
    assert.equal(options.users![0]!.password, 'own password');
    const { template } = chart.statefulSet.spec;
    const restore = template.spec.initContainers![0]!;
    const { args, environment, files } = chart.launch(template, restore);
    const [directory, bucket, ...flags] = args.slice(3);
    assert.deepEqual([directory, bucket, chart.findClaim(restore, data)], [data, options.backup, 'data']);
    assert.ok(
      flags.includes('--at=2027-01-05T09:30Z') && flags.includes(`--s3-endpoint=${options.s3Endpoint}`),
    );
    assert.equal(readFile(files, flagValue(flags, '--backup-key-file')), SECRET);
    for (const each of [environment, launch.environment])
      assert.equal(each['AWS_SECRET_ACCESS_KEY'], 'secret');
  },

  async 'the brokers of a cluster share its stores, and are spread, drained and scraped one by one'() {
    const monitor = 'monitoring.serviceMonitor.enabled=true,monitoring.serviceMonitor.credentialsSecret=m';
    const { chart, options, config } = await renderAndCheck(
      `${PROJECT},${CLUSTER},${S3},${OTHER_PORTS},${monitor},cluster.bucket=s3://b,cluster.lease=9s,` +
        'external.type=NodePort',
    );
    const { replicas, template } = chart.statefulSet.spec;
    assert.deepEqual(
      [replicas, options.cluster, options.bucket, options.lease, options.rack],
      [3, POSTGRES_URL, 's3://b', 9000, 'zone-a'],
    );
    assert.equal(config.originals.get('password.encoder.secret'), SECRET);
    for (const { protocol } of config.listeners) assert.equal(protocol, 'SASL_SSL');
    const budget = chart.list<{ maxUnavailable: number; selector: Selector }>('PodDisruptionBudget')[0]!.spec;
    const zones = template.spec.topologySpreadConstraints!.find(
      ({ topologyKey }) => topologyKey === ZONE_LABEL,
    )!;
    assert.equal(budget.maxUnavailable, 1);
    for (const { matchLabels } of [budget.selector, zones.labelSelector])
      assert.deepEqual(selectPods(chart, matchLabels), [0, 1, 2]);

    type Monitor = { selector: Selector; endpoints: [{ port: string; path: string; scheme: string }] };
    const { selector, endpoints } = chart.list<Monitor>('ServiceMonitor')[0]!.spec;
    const scraped = chart
      .list('Service')
      .filter(({ metadata }) => selects(selector.matchLabels, metadata.labels));
    assert.deepEqual(
      scraped.map(({ metadata }) => metadata.name),
      [chart.statefulSet.spec.serviceName],
    );
    assert.deepEqual(
      [endpoints[0].port, endpoints[0].path, endpoints[0].scheme],
      ['http', '/metrics', 'https'],
    );
  },

  async 'before Kubernetes 1.35, a broker reads the config file to which its zone was added'() {
    const chart = await RenderedChart.render(CLUSTER, '1.34.0');
    const { template } = chart.statefulSet.spec;
    const [broker, readZone] = [template.spec.containers[0], template.spec.initContainers!.at(-1)!];
    const { args, files } = chart.launch(template, readZone);
    const [script, source, destination] = args.slice(1);
    for (const path of [script!, source!]) readFile(files, path);
    const locate = ({ volumeMounts }: typeof broker, path: string): string => {
      const { name, mountPath } = volumeMounts!.find((mount) => path.startsWith(`${mount.mountPath}/`))!;
      return path.replace(mountPath, name);
    };
    assert.equal(locate(readZone, destination!), locate(broker, flagValue(broker.args!, '--config')));
    const [role] = chart.list('ClusterRole') as { rules?: unknown }[];
    assert.deepEqual(role?.rules, [{ apiGroups: [''], resources: ['nodes'], verbs: ['get'] }]);
    const [binding] = chart.list('ClusterRoleBinding') as { subjects?: unknown }[];
    const account = { kind: 'ServiceAccount', name: template.spec.serviceAccountName, namespace: NAMESPACE };
    assert.deepEqual(binding?.subjects, [account]);
  },
};

/** Runs the checks that apply to any values, and returns the first broker. */
async function renderAndCheck(values: string) {
  const chart = await RenderedChart.render(values);
  const { replicas, selector } = chart.statefulSet.spec;
  const brokers = Array.from({ length: replicas }, (_, id) => startBroker(chart, id));
  assert.deepEqual(selectPods(chart, selector.matchLabels), [...brokers.keys()]);
  for (const [id, broker] of brokers.entries()) checkAddresses(broker, id);
  const first = brokers[0]!;
  checkServices(first);
  checkLifecycle(first);
  checkPrivileges(chart);
  await checkJobs(first);
  return first;
}

type Broker = ReturnType<typeof startBroker>;

function startBroker(chart: RenderedChart, id: number) {
  const { template } = chart.statefulSet.spec;
  const container = template.spec.containers[0];
  const launch = chart.launch(template, container, id);
  return { chart, container, launch, ...serveSetup(launch) };
}

/** Each address that a broker advertises leads to that broker, also while it is not ready. */
function checkAddresses({ chart, config }: Broker, id: number): void {
  const { metadata, spec } = chart.statefulSet;
  assert.equal(config.nodeId, id);
  const services = chart.list<ServiceSpec>('Service');
  for (const { name, address, advertised } of config.listeners) {
    const isInternal = name === config.peerListener.name;
    const service = services.find((each) =>
      isInternal
        ? each.metadata.name === spec.serviceName
        : each.spec.ports[0]!.nodePort === advertised!.port,
    )?.spec;
    assert.equal(service?.publishNotReadyAddresses, true, `the Service of ${name}`);
    if (isInternal) {
      const host = `${metadata.name}-${id}.${spec.serviceName}.${NAMESPACE}.svc.cluster.local`;
      assert.deepEqual(
        [service.clusterIP, advertised!.host, advertised!.port],
        ['None', host, address!.port],
      );
    } else {
      assert.deepEqual([advertised!.host, service.ports[0]!.targetPort], [NODE_IP, PORT_NAMES[name]]);
      assert.deepEqual(selectPods(chart, service.selector!), [id]);
    }
  }
}

/** Each port of a Service leads to the listener with its number, and to no pod of a Job. */
function checkServices({ chart, container, addresses }: Broker): void {
  const ports = Object.fromEntries(container.ports.map(({ name, containerPort }) => [name, containerPort]));
  const listening = Object.entries(addresses).map(([name, { port }]) => [PORT_NAMES[name] ?? name, port]);
  assert.deepEqual(ports, Object.fromEntries(listening));
  for (const { host } of Object.values(addresses)) assert.equal(host, '0.0.0.0');
  const targets = chart.list<ServiceSpec>('Service').flatMap(({ metadata: { name }, spec }) => {
    const pods = selectPods(chart, spec.selector!);
    assert.ok(pods.length > 0 && !pods.includes('job'), `${name} selects ${pods.join() || 'nothing'}`);
    for (const { port, targetPort } of spec.ports) assert.equal(ports[targetPort], port, name);
    const names = spec.ports.map(({ targetPort }) => targetPort);
    // The collector's Service is the one that faces the internet.
    if (name.endsWith('-collector')) assert.deepEqual(names, ['collector']);
    if (name === chart.statefulSet.metadata.name)
      assert.ok(spec.publishNotReadyAddresses !== true, 'new clients reach only ready brokers');
    return names;
  });
  assert.deepEqual(new Set(targets), new Set(Object.keys(ports)));
}

/** A long recovery causes no restart, and a shutdown is not cut short. */
function checkLifecycle({ chart, container, config }: Broker): void {
  const scheme = config.peerListener.tls === undefined ? 'HTTP' : 'HTTPS';
  assert.deepEqual(
    [container.startupProbe, container.livenessProbe, container.readinessProbe].map(({ httpGet }) => httpGet),
    ['/healthz', '/healthz', '/readyz'].map((path) => ({ path, port: 'http', scheme })),
  );
  const { terminationGracePeriodSeconds } = chart.statefulSet.spec.template.spec;
  assert.ok(
    terminationGracePeriodSeconds > container.lifecycle!.preStop.sleep.seconds + SHUTDOWN_SECONDS,
    'the grace period covers the delay and the shutdown',
  );
  assert.equal(chart.findClaim(container, '/tmp'), undefined);
}

/** Every pod meets the "restricted" Pod Security Standard, as the image's user. */
function checkPrivileges(chart: RenderedChart): void {
  for (const { spec } of [chart.statefulSet, ...chart.jobs].map((owner) => owner.spec.template)) {
    const { runAsNonRoot, runAsUser, runAsGroup, fsGroup, seccompProfile } = spec.securityContext;
    assert.deepEqual(
      [runAsNonRoot, [runAsUser, runAsGroup].join(':'), fsGroup, seccompProfile],
      [true, imageInstruction('USER'), runAsGroup, { type: 'RuntimeDefault' }],
    );
    assert.deepEqual([spec.automountServiceAccountToken, spec.enableServiceLinks], [false, false]);
    for (const { securityContext } of [...(spec.initContainers ?? []), ...spec.containers])
      assert.deepEqual(securityContext, {
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: true,
        capabilities: { drop: ['ALL'] },
      });
  }
}

/** The check before an upgrade sees the brokers' configs and changes nothing. `apply` can log in. */
async function checkJobs({ chart, config, options }: Broker): Promise<void> {
  const program = await createFullProgram({ apply: COMMANDS['apply']! });
  for (const { metadata, spec } of chart.jobs)
    for (const container of spec.template.spec.containers) {
      const launch = chart.launch(spec.template, container);
      const { args, environment, files } = launch;
      const hook = metadata.annotations?.['helm.sh/hook'];
      assert.equal(hook, args.includes('--dry-run') ? 'pre-upgrade' : 'post-install,post-upgrade');
      if (args[1] === 'serve') {
        assert.deepEqual(serveSetup({ ...launch, args: args.slice(1) }).config.originals, config.originals);
        continue;
      }
      assert.equal(validateCommandLine(program, ['apply', ...container.args!]), undefined);
      assert.equal(readFile(files, flagValue(args, '--file')), 'topics:');
      const { tls, sasl, address } = config.peerListener;
      const bootstrap = `${chart.statefulSet.metadata.name}.${NAMESPACE}.svc.cluster.local`;
      assert.equal(environment['MOLDAU_BROKERS'], `${bootstrap}:${address!.port}`);
      assert.ok(options.httpAllowHost?.includes(bootstrap));
      assert.equal(environment['MOLDAU_TLS'], tls && 'true');
      if (tls !== undefined) readFile(files, environment['NODE_EXTRA_CA_CERTS']!);
      if (sasl === undefined) continue;
      const { name, password } = options.users![0]!;
      assert.equal(environment['MOLDAU_SASL_USER'], name);
      assert.equal(readFile(files, environment['MOLDAU_SASL_PASSWORD_FILE']!), password);
    }
}

/** Returns the ids of the brokers that a selector matches, and 'job' for each Job's pod that it matches. */
function selectPods(chart: RenderedChart, selector: Strings): (number | 'job')[] {
  const ids = Array.from({ length: chart.statefulSet.spec.replicas }, (_, id) => id);
  const jobs = chart.jobs.filter(({ spec }) => selects(selector, spec.template.metadata.labels));
  return [...ids.filter((id) => selects(selector, chart.labels(id))), ...jobs.map(() => 'job' as const)];
}

function selects(selector: Strings, labels: Strings): boolean {
  return Object.entries(selector).every(([key, value]) => labels[key] === value);
}

function flagValue(args: readonly string[], flag: string): string {
  return (
    args.find((each) => each.startsWith(`${flag}=`))?.slice(flag.length + 1) ?? assert.fail(`no ${flag}`)
  );
}
