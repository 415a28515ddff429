// Tests of kubernetes.md, on the control plane and the stand-in for the kubelet of the deploy suite.
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { condaProgram, installPrograms } from '../../deploy/programs.ts';
import { DATABASE_URL, generatedPassword, type Site } from '../fixture/site.ts';
import { defineProcedure, type Procedure } from '../procedure.ts';

const BOOTSTRAP = 'moldau.streaming.svc.cluster.local:9092';
const ROLLOUT = 'kubectl -n streaming rollout status statefulset/moldau --timeout 400s';
const REGISTRY = { YOUR_REGISTRY: 'registry.example' };
/** The pods share the host's network, so each binds only to its own address. */
const OWN_ADDRESS = `--set 'bindAddress=$(POD_IP)'`;

/** Afterwards, host-1 has `helm`, `kubectl` and the cluster's DNS names, and is in the release archive. */
async function startKubernetes({ host }: Site): Promise<void> {
  await installPrograms();
  const program = join(import.meta.dirname, '..', 'fixture', 'serve-kubernetes.ts');
  await host.start(`mkdir /srv/kubernetes && "${process.execPath}" "${program}" /srv/kubernetes`);
  await host.sh(`cat /etc/hosts >>/srv/kubernetes/hosts && mount --bind /srv/kubernetes/hosts /etc/hosts
    export KUBECONFIG=/srv/kubernetes/kubeconfig PATH="$PATH:${dirname(condaProgram('helm'))}"; cd /opt/moldau`);
}

const oneBroker = defineProcedure({
  name: 'kubernetes-one-broker',
  modes: ['local'],
  fullFormOnly: true,
  blocks: { install: 'kubernetes.md#one-broker' },
  async run(site, { install }) {
    await startKubernetes(site);
    await site.host.run(install, { replace: REGISTRY });
    await site.host.sh(ROLLOUT);
    await site.produce('orders', ['one'], `kcat -b ${BOOTSTRAP}`);
    assert.deepEqual(await site.consume('orders', `kcat -b ${BOOTSTRAP}`), ['one']);
  },
});

const cluster = defineProcedure({
  name: 'kubernetes-cluster',
  modes: ['cluster-secure'],
  fullFormOnly: true,
  blocks: {
    secrets: 'kubernetes.md#a-cluster kubectl create',
    values: 'kubernetes.md#a-cluster engine: cluster',
    install: 'kubernetes.md#a-cluster helm install',
    secured: 'kubernetes.md#tls-and-authentication adminSecret',
    users: 'kubernetes.md#tls-and-authentication',
    monitoring: 'kubernetes.md#monitoring',
    restart: 'kubernetes.md#probes-upgrades-and-drains rollout restart',
  },
  async run(site, blocks) {
    const { host } = site;
    await startKubernetes(site);
    await host.sh(`printf ${DATABASE_URL} >postgres-url.txt; env | grep '^AWS_.*KEY' >s3.env`);
    await host.run(blocks.secrets);
    await host.sh(`printf admin-secret >admin-password.txt
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out ca.crt -subj /CN=moldau \\
        -addext 'subjectAltName=DNS:moldau.streaming.svc.cluster.local,DNS:*.moldau-brokers.streaming.svc.cluster.local'
      kubectl -n streaming create secret tls moldau-tls --cert ca.crt --key tls.key
      kubectl -n streaming create secret generic moldau-admin --from-file=password=admin-password.txt`);
    await host.sh('cat >values.yaml', { input: `${blocks.values.text}\n${blocks.secured.text}\n` });
    const append = `${OWN_ADDRESS} --set s3.endpoint=$AWS_ENDPOINT_URL`;
    await host.run(blocks.install, { append });
    await host.sh(ROLLOUT);

    const password = generatedPassword(await host.run(blocks.users));
    await host.sh('moldau acls add billing may read,write,create topic orders --profile prod');
    const kcat = `${site.kcatAs('billing', password, { ca: 'ca.crt' })} -b ${BOOTSTRAP}`;
    await site.produce('orders', ['one'], kcat);

    await host.run(blocks.monitoring, {
      append: `${append} --set monitoring.serviceMonitor.credentialsSecret=scraper`,
    });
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
