// Installs and upgrades one release of the chart, and reaches its brokers. Its namespace enforces the
// "restricted" Pod Security Standard.
import assert from 'node:assert/strict';
import { eventually, freePorts, waitUntil } from '@moldau/runtime/test-support';
import { readArchive } from '../../harness/guides/read-archive.ts';
import { runCommand } from '../../harness/run-command.ts';
import type { Services } from '../../harness/services.ts';
import { CHART } from './chart-values.ts';
import { type Kubernetes, send } from './kubernetes.ts';
import { sandboxed, TIMEOUT_MS } from './programs.ts';
import type { Pod, Service, Strings } from './resources.ts';

interface StatefulSet {
  readonly metadata: { generation: number };
  readonly spec: { replicas: number };
  readonly status: { observedGeneration?: number; updatedReplicas?: number; availableReplicas?: number };
}

export const RETRY = { timeoutMs: TIMEOUT_MS, intervalMs: 1000 };
/** The password of "admin". */
export const PASSWORD = 'a "quoted" $(password)';
/** A connection to the address of a deleted pod gets no response. */
const CLICK_TIMEOUT_MS = 30_000;
/** For the job that applies the project file. Helm must name a stuck job before its own process is killed. */
const HELM_TIMEOUT_MS = TIMEOUT_MS - 60_000;

/** A Helm release named "moldau" in its own namespace. */
export class Release {
  /** The API path of the namespace. */
  readonly path: string;
  readonly #kubernetes: Kubernetes;
  readonly #namespace: string;
  readonly #statefulSetPath: string;

  private constructor(kubernetes: Kubernetes, namespace: string) {
    this.#kubernetes = kubernetes;
    this.#namespace = namespace;
    this.#statefulSetPath = `/apis/apps/v1/namespaces/${namespace}/statefulsets/moldau`;
    this.path = `/api/v1/namespaces/${namespace}`;
  }

  static async create(
    kubernetes: Kubernetes,
    name: string,
    secrets: Record<string, object> = {},
  ): Promise<Release> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await kubernetes.api.call('POST', '/api/v1/namespaces', { metadata: { name, labels } });
    const release = new Release(kubernetes, name);
    for (const [secret, stringData] of Object.entries(secrets))
      await kubernetes.api.call('POST', `${release.path}/secrets`, {
        metadata: { name: secret },
        stringData,
      });
    return release;
  }

  /** Installs or upgrades the release, and waits for the rollout. Resolves to the notes that Helm prints. */
  async deploy(values: object, ...flags: string[]): Promise<string> {
    const { api, nodes } = this.#kubernetes;
    const args = ['upgrade', '--install', 'moldau', CHART, '-n', this.#namespace, '--values=-', ...flags];
    args.push(`--timeout=${HELM_TIMEOUT_MS}ms`);
    const notes = await api
      .run('helm', args, JSON.stringify({ ...nodes.values, ...values }))
      .catch(async (error: unknown) => {
        throw (await nodes.findFailure()) ?? error;
      });
    await this.waitForRollout();
    return notes;
  }

  async waitForRollout(): Promise<void> {
    const { api, nodes } = this.#kubernetes;
    let events: string[] = [];
    const isComplete = async (): Promise<boolean> => {
      const failure = await nodes.findFailure();
      if (failure !== undefined) throw failure;
      events = (await api.list<{ message: string }>(`${this.path}/events`)).map(({ message }) => message);
      const { metadata, spec, status } = await api.call<StatefulSet>('GET', this.#statefulSetPath);
      const running = (await this.pods()).filter(
        (pod) => pod.status.podIP && !pod.metadata.deletionTimestamp,
      );
      const counts = [status.updatedReplicas, status.availableReplicas, running.length];
      return status.observedGeneration === metadata.generation && counts.every((n) => n === spec.replicas);
    };
    await waitUntil(isComplete, { ...RETRY, message: () => `the rollout is stuck:\n${events.join('\n')}` });
  }

  pods(): Promise<Pod[]> {
    return this.#kubernetes.api.list<Pod>(`${this.path}/pods?labelSelector=!job-name`);
  }

  async readSecret(name: string, key: string): Promise<string> {
    const { data } = await this.#kubernetes.api.call<{ data: Strings }>(
      'GET',
      `${this.path}/secrets/${name}`,
    );
    return atob(data[key]!);
  }

  async podUids(): Promise<string[]> {
    return (await this.pods()).map(({ metadata }) => metadata.uid);
  }

  /** Returns values that change with the brokers' pods, their StatefulSet and their ConfigMap. */
  async readVersions(): Promise<unknown[]> {
    const { api } = this.#kubernetes;
    const { metadata } = await api.call<StatefulSet>('GET', this.#statefulSetPath);
    return [
      await this.podUids(),
      metadata.generation,
      await api.call('GET', `${this.path}/configmaps/moldau`),
    ];
  }

  /** Waits until exactly one broker reports the task of the project's connector as running. */
  async waitForConnector(scheme: string, port: number): Promise<void> {
    const options = { rejectUnauthorized: false, auth: `admin:${PASSWORD}` };
    await eventually(async () => {
      const urls = (await this.pods()).map(({ status }) => `${scheme}://${status.podIP}:${port}/metrics`);
      const scrapes = await Promise.all(urls.map((url) => send(url, options)));
      const running = /^kafka_connect_connector_status\{connector="hook".*"running"/m;
      assert.equal(scrapes.filter(({ body }) => running.test(body)).length, 1);
    }, RETRY);
  }

  /** Posts a click to each pod, at the port to which the collectors' Service leads. */
  async checkCollectors(): Promise<void> {
    const service = await this.#kubernetes.api.call<Service>('GET', `${this.path}/services/moldau-collector`);
    const { targetPort } = service.spec.ports[0]!;
    for (const { spec, status } of await this.pods()) {
      const { containerPort } = spec.containers[0].ports.find(({ name }) => name === targetPort)!;
      const url = `http://${status.podIP}:${containerPort}/collect`;
      const response = await fetch(url, { method: 'POST', body: '{"page":"/"}' });
      assert.equal(response.status, 204, `${url} returned ${response.status}: ${await response.text()}`);
    }
  }

  /** Posts a click to the collectors' Service, on a new connection. Rejects unless it is accepted. */
  async click(visitor: string): Promise<void> {
    const service = { namespace: this.#namespace, name: 'moldau-collector' };
    const url = `http://${await this.#kubernetes.nodes.resolveService(service)}/collect`;
    const options = { method: 'POST', agent: false, signal: AbortSignal.timeout(CLICK_TIMEOUT_MS) };
    const { status, body } = await send(url, options, JSON.stringify({ visitor, page: '/' }));
    assert.equal(status, 204, `${url} returned ${status}: ${body}`);
  }

  /** Waits until the topic's archive in `directory` has a click of each visitor. */
  async waitForArchive(directory: string, topic: string, visitors: readonly string[]): Promise<void> {
    const files = {
      list: async (path: string) => (await this.exec(['ls', `${directory}/${path}`])).trim().split('\n'),
      read: async (path: string) =>
        Buffer.from(await this.exec(['base64', `${directory}/${path}`]), 'base64'),
    };
    await eventually(async () => {
      const values = await readArchive(files, topic);
      const archived = new Set(values.map((value) => (JSON.parse(value) as { visitor?: string }).visitor));
      const missing = visitors.filter((visitor) => !archived.has(visitor));
      assert.deepEqual(missing, [], `${missing.length} accepted clicks are not in the archive`);
    }, RETRY);
  }

  /** Runs a command in the container of the first broker. */
  async exec(command: readonly string[]): Promise<string> {
    const [pod] = await this.pods();
    return this.#kubernetes.nodes.exec(pod!, command);
  }

  /** Runs a client that can resolve the cluster's DNS names. */
  async client(command: readonly string[], input?: string): Promise<string> {
    const { nodes, directory } = this.#kubernetes;
    const mounts = [...(await nodes.prepareClient()), { source: directory, path: directory, readOnly: true }];
    const [program, ...args] = sandboxed(command, mounts);
    return runCommand(program!, args, { input, deadlineMs: TIMEOUT_MS });
  }

  /** Returns the advertised address of each broker, in the order of the broker ids. */
  async advertised(kcat: readonly string[]): Promise<string[]> {
    const { brokers } = JSON.parse(await this.client([...kcat, '-L', '-J', '-m', '60'])) as {
      brokers: { id: number; name: string }[];
    };
    return brokers.map(({ id, name }) => `${id} ${name}`).toSorted();
  }
}

export async function choosePorts(): Promise<
  Record<'internal' | 'external' | 'http' | 'schemaRegistry' | 'collector', number>
> {
  const first = await freePorts(5);
  return {
    internal: first,
    external: first + 1,
    http: first + 2,
    schemaRegistry: first + 3,
    collector: first + 4,
  };
}

export const bootstrapServers = (notes: string): string => /bootstrap\.servers=(\S+)/.exec(notes)![1]!;

/** Returns the chart's `s3` values for the test's store, and the Secret "s3" that they name. */
export async function exposeStore({ nodes }: Kubernetes, { credentials, storePort }: Services) {
  const { AWS_REGION: region, ...keys } = credentials;
  const endpoint = `http://${await nodes.exposePort(storePort)}`;
  return { s3: { endpoint, region, credentialsSecret: 's3' }, keys };
}
