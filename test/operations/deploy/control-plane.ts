// Runs a real Kubernetes control plane: etcd, the API server, the controller manager and the scheduler.
// kubelet.ts runs the pods.
import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, freePorts, ProgramProcess } from '@moldau/runtime/test-support';
import { KubernetesApi, send } from './kubernetes.ts';
import { condaProgram, TIMEOUT_MS } from './programs.ts';

const CONTROLLERS = [
  'statefulset',
  'job',
  'garbagecollector',
  'disruption',
  'serviceaccount',
  'root-ca-cert-publisher',
  'persistentvolume-binder',
];

export class ControlPlane {
  readonly api: KubernetesApi;
  readonly port: number;
  readonly #directory: string;
  readonly #kubeconfig: string;
  readonly #token = randomUUID();
  readonly #processes: ProgramProcess[] = [];
  #failure: Error | undefined;

  private constructor(directory: string, port: number) {
    this.#directory = directory;
    this.#kubeconfig = join(directory, 'kubeconfig');
    this.port = port;
    this.api = new KubernetesApi({
      kubeconfig: this.#kubeconfig,
      directory,
      url: `https://127.0.0.1:${port}`,
      options: { headers: { authorization: `Bearer ${this.#token}` }, rejectUnauthorized: false },
      findFailure: () => this.#failure,
    });
  }

  static async start(directory: string): Promise<ControlPlane> {
    const plane = new ControlPlane(directory, await freePorts(3));
    process.once('exit', () => void plane.stop());
    await plane.#start();
    return plane;
  }

  async #start(): Promise<void> {
    const path = (name: string): string => join(this.#directory, name);
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(path('accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(path('tokens.csv'), `${this.#token},admin,admin,system:masters\n`);
    const cluster = { server: `https://127.0.0.1:${this.port}`, 'insecure-skip-tls-verify': true };
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'admin', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      'current-context': 'test',
    };
    writeFileSync(this.#kubeconfig, JSON.stringify(kubeconfig), { mode: 0o600 });

    const etcd = `http://127.0.0.1:${this.port + 1}`;
    this.#run('etcd', [
      `--data-dir=${path('etcd')}`,
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=http://127.0.0.1:${this.port + 2}`,
    ]);
    await eventually(() => send(`${etcd}/health`, {}), { timeoutMs: TIMEOUT_MS, awaitsReadiness: true });
    this.#run('kube-apiserver', [
      `--etcd-servers=${etcd}`,
      `--cert-dir=${this.#directory}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${this.port}`,
      `--token-auth-file=${path('tokens.csv')}`,
      '--authorization-mode=RBAC',
      '--kubelet-preferred-address-types=InternalIP',
      '--service-cluster-ip-range=10.96.0.0/24',
      '--service-account-issuer=https://kubernetes.default.svc',
      `--service-account-key-file=${path('accounts.key')}`,
      `--service-account-signing-key-file=${path('accounts.key')}`,
      // No node controller runs that would remove the initial taint of a node.
      '--disable-admission-plugins=TaintNodesByCondition',
      // Kubernetes 1.35 enables this by default.
      '--feature-gates=PodTopologyLabelsAdmission=true',
    ]);
    const isReady = async (): Promise<void> => {
      if (this.#failure !== undefined) return;
      const { status, body } = await send(`${cluster.server}/readyz`, { rejectUnauthorized: false });
      assert.equal(status, 200, body);
    };
    await eventually(isReady, { timeoutMs: TIMEOUT_MS, intervalMs: 250, awaitsReadiness: true });
    if (this.#failure !== undefined) throw this.#failure;
    const common = [`--kubeconfig=${this.#kubeconfig}`, '--leader-elect=false', '--secure-port=0'];
    this.#run('kube-scheduler', common);
    this.#run('kube-controller-manager', [
      ...common,
      `--controllers=${CONTROLLERS.join(',')}`,
      `--root-ca-file=${path('apiserver.crt')}`,
      `--flex-volume-plugin-dir=${path('plugins')}`,
    ]);
  }

  #run(name: string, args: readonly string[]): void {
    const command = [condaProgram(name), ...args];
    this.#processes.push(
      new ProgramProcess({ name, command, onFailure: (error) => (this.#failure ??= error) }),
    );
  }

  /** Returns the API server's self-signed certificate and its key. */
  readCertificate(): { cert: Buffer; key: Buffer } {
    const read = (name: string): Buffer => readFileSync(join(this.#directory, name));
    return { cert: read('apiserver.crt'), key: read('apiserver.key') };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.kill()));
  }
}
