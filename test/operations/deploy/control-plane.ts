// Runs a real Kubernetes control plane: etcd, the API server, the controller manager and the scheduler.
// kubelet.ts runs the pods.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { eventually, freePorts, ProgramProcess } from '@moldau/runtime/test-support';
import { runCommand } from '../../harness/run-command.ts';
import { condaProgram, TIMEOUT_MS } from './programs.ts';

const CONTROLLERS = [
  'statefulset',
  'job',
  'disruption',
  'serviceaccount',
  'root-ca-cert-publisher',
  'persistentvolume-binder',
];

export class ControlPlane {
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
    await eventually(() => send(`${etcd}/health`, {}), { timeoutMs: TIMEOUT_MS });
    this.#run('kube-apiserver', [
      `--etcd-servers=${etcd}`,
      `--cert-dir=${this.#directory}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${this.port}`,
      `--token-auth-file=${path('tokens.csv')}`,
      '--authorization-mode=RBAC',
      '--service-cluster-ip-range=10.96.0.0/24',
      '--service-account-issuer=https://kubernetes.default.svc',
      `--service-account-key-file=${path('accounts.key')}`,
      `--service-account-signing-key-file=${path('accounts.key')}`,
      // No node controller runs that would remove the initial taint of a node.
      '--disable-admission-plugins=TaintNodesByCondition',
      // Kubernetes 1.35 enables this by default.
      '--feature-gates=PodTopologyLabelsAdmission=true',
    ]);
    const isReady = async (): Promise<unknown> => this.#failure ?? (await this.#request('GET', '/readyz'));
    await eventually(isReady, { timeoutMs: TIMEOUT_MS, intervalMs: 250 });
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

  /** Calls the API as an administrator. Rejects if the status is not 2xx, or if a component has exited. */
  async call<T>(method: string, path: string, body?: object): Promise<T> {
    if (this.#failure !== undefined) throw this.#failure;
    return JSON.parse(await this.#request(method, path, body)) as T;
  }

  async list<T>(path: string): Promise<T[]> {
    return (await this.call<{ items: T[] }>('GET', path)).items;
  }

  async #request(method: string, path: string, body?: object): Promise<string> {
    const headers = {
      authorization: `Bearer ${this.#token}`,
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
    };
    const url = `https://127.0.0.1:${this.port}${path}`;
    const response = await send(url, { method, headers, rejectUnauthorized: false }, JSON.stringify(body));
    if (response.status >= 300) throw new Error(`${method} ${path}: ${response.status} ${response.body}`);
    return response.body;
  }

  /** Runs Helm against this control plane, and resolves to its output. */
  helm(args: readonly string[], input?: string): Promise<string> {
    const env = { KUBECONFIG: this.#kubeconfig, HOME: this.#directory };
    return runCommand(condaProgram('helm'), args, { input, env, deadlineMs: TIMEOUT_MS });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.kill()));
  }
}

/** Sends an HTTP or HTTPS request. Unlike fetch(), it accepts TLS options. */
export async function send(
  url: string,
  options: RequestOptions,
  body?: string,
): Promise<{ status: number; body: string }> {
  const request = url.startsWith('https:') ? httpsRequest : httpRequest;
  const sent = request(url, { signal: AbortSignal.timeout(TIMEOUT_MS), ...options }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode!, body: await text(response) };
}
