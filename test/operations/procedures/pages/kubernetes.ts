// Tests of kubernetes.md, on the control plane and the stand-in for the kubelet of the deploy suite.
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { readReadmeProject } from '../../deploy/chart-readme.ts';
import { condaProgram, installDeployTools, installKubernetes } from '../../deploy/programs.ts';
import { DATABASE_URL, type Site } from '../fixture/site.ts';
import { defineProcedure, type Procedure } from '../procedure.ts';

const BOOTSTRAP = 'moldau.streaming.svc.cluster.local:9092';
const ROLLOUT = 'kubectl -n streaming rollout status statefulset/moldau --timeout 400s';
const WRITE_S3_ENV = `env | grep '^AWS_.*KEY' >s3.env`;
const S3_ENDPOINT = '--set s3.endpoint=$AWS_ENDPOINT_URL';
/** The pods share the host's network, so each binds only to its own address. */
const OWN_ADDRESS = `--set 'bindAddress=$(POD_IP)'`;
/** The pods keep their addresses, and have no clients during a rollout. */
const NO_DELAYS = '--set cluster.startupDelaySeconds=0,cluster.minReadySeconds=0,shutdownDelaySeconds=0';

/** Afterwards, host-1 has `helm`, `kubectl` and the cluster's DNS names, and is in the release archive. */
async function startKubernetes({ host }: Site): Promise<void> {
  await installDeployTools();
  await installKubernetes();
  const path = ['helm', 'kubectl'].map((name) => dirname(condaProgram(name))).join(':');
  const program = join(import.meta.dirname, '..', 'fixture', 'serve-kubernetes.ts');
  await host.start(`mkdir /srv/kubernetes && "${process.execPath}" "${program}" /srv/kubernetes`);
  await host.sh(`cat /etc/hosts >>/srv/kubernetes/hosts && mount --bind /srv/kubernetes/hosts /etc/hosts
    export KUBECONFIG=/srv/kubernetes/kubeconfig PATH="$PATH:${path}"; cd /opt/moldau`);
}

/** Returns a kcat command that logs in as "admin". */
function kcatAsAdmin(ca: string): string {
  const configs = [
    'security.protocol=SASL_SSL',
    `ssl.ca.location=${ca}`,
    'sasl.mechanism=SCRAM-SHA-512',
    'sasl.username=admin',
  ];
  return `kcat -m 30 -b ${BOOTSTRAP} -X ${configs.join(' -X ')} -X sasl.password=$(cat admin-password.txt)`;
}

const SHARED_BLOCKS = {
  namespace: 'kubernetes.md#one-broker kubectl create',
  password: 'kubernetes.md#one-broker admin-password.txt',
  install: 'kubernetes.md#one-broker helm upgrade',
  storeSecrets: 'kubernetes.md#backup kubectl',
};

const oneBroker = defineProcedure({
  name: 'kubernetes-one-broker',
  modes: ['local'],
  blocks: {
    ...SHARED_BLOCKS,
    values: 'kubernetes.md#one-broker YOUR_REGISTRY',
    ca: 'kubernetes.md#one-broker ca.pem',
    apply: 'kubernetes.md#applying-a-project-file',
    click: 'kubernetes.md#collecting-clicks',
    backup: 'kubernetes.md#backup keySecret',
    invalid: 'kubernetes.md#probes-upgrades-and-drains helm upgrade',
  },
  async run(site, blocks) {
    const { host } = site;
    await site.startServices();
    await startKubernetes(site);
    await host.run(blocks.namespace);
    await host.sh('cat >values.yaml', { input: `${blocks.values.text}\n` });
    assert.ok((await host.run(blocks.install)).includes(`bootstrap.servers=${BOOTSTRAP}`));
    for (const block of [blocks.password, blocks.ca]) await host.run(block);
    await host.sh(ROLLOUT);

    const { file, files } = readReadmeProject();
    for (const [name, input] of Object.entries({ 'moldau.yaml': file, ...files }))
      await host.sh(`cat >${name}`, { input });
    assert.match(await host.run(blocks.apply, { append: '2>&1' }), /\+ create topic clicks/);
    await host.run(blocks.click, { append: '--fail' });

    await host.sh(WRITE_S3_ENV);
    await host.run(blocks.storeSecrets);
    await host.sh('cat >>values.yaml', { input: `${blocks.backup.text}\n` });
    await host.run(blocks.install, { append: S3_ENDPOINT });
    await host.sh(ROLLOUT);
    const rejection = await host.run(blocks.invalid, { append: `${S3_ENDPOINT} 2>&1`, status: 1 });
    assert.match(rejection, /moldau: .*num\.partitions/);
    assert.match(await host.sh(`${kcatAsAdmin('ca.pem')} -C -e -t clicks`), /"ada"/);
  },
});

const cluster = defineProcedure({
  name: 'kubernetes-cluster',
  modes: ['cluster-secure'],
  blocks: {
    ...SHARED_BLOCKS,
    postgres: 'kubernetes.md#a-cluster kubectl',
    values: 'kubernetes.md#a-cluster engine: cluster',
    bucket: 'kubernetes.md#adding-a-bucket s3://my-records',
    external: 'kubernetes.md#tls-and-access-from-outside LoadBalancer',
    monitoring: 'kubernetes.md#monitoring',
    restart: 'kubernetes.md#probes-upgrades-and-drains rollout restart',
  },
  async run(site, blocks) {
    const { host } = site;
    await startKubernetes(site);
    await host.sh(`export DATABASE_URL='${DATABASE_URL}?sslmode=disable'; ${WRITE_S3_ENV}`);
    for (const block of [blocks.namespace, blocks.storeSecrets, blocks.postgres]) await host.run(block);
    await host.sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out ca.crt -subj /CN=moldau \\
        -addext 'subjectAltName=DNS:moldau.streaming.svc.cluster.local,DNS:*.moldau-brokers.streaming.svc.cluster.local'
      kubectl -n streaming create secret tls moldau-tls --cert ca.crt --key tls.key`);
    await host.sh('cat >values.yaml', { input: `${blocks.values.text}\n${blocks.external.text}\n` });
    const append = `${OWN_ADDRESS} ${NO_DELAYS}`;
    assert.match(await host.run(blocks.install, { append }), /kafka-0\.example\.com:9094 +moldau-0-external/);
    await host.sh(ROLLOUT);
    await host.run(blocks.password);
    const kcat = kcatAsAdmin('ca.crt');
    await site.produce('orders', ['one'], kcat);

    await host.sh('cat >bucket.yaml', { input: `${blocks.bucket.text}\n` });
    await host.run(blocks.monitoring, { append: `${append} --values bucket.yaml ${S3_ENDPOINT}` });
    await host.sh(ROLLOUT);
    await host.sh(
      'kubectl -n streaming get servicemonitor/moldau prometheusrule/moldau configmap/moldau-dashboard',
    );
    const pods = async (): Promise<string[]> =>
      (await host.sh('kubectl -n streaming get pods -o jsonpath={..metadata.uid}')).split(' ');
    const before = await pods();
    await host.run(blocks.restart);
    await host.sh(ROLLOUT);
    assert.ok((await pods()).every((uid) => !before.includes(uid)));
    assert.deepEqual(await site.consume('orders', kcat), ['one']);
  },
});

export const KUBERNETES_PROCEDURES: readonly Procedure[] = [cluster, oneBroker];
