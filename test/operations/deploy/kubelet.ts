// Stands in for the kubelets and the cluster DNS, on a machine without a container runtime.
//
// It runs each scheduled pod from the spec that the API server stores: it fills the volumes, resolves the
// environment, runs the containers in a sandbox, probes them and reports their status. Every pod has its own
// loopback address, and a shared hosts file has the DNS names.
//
// Invariants:
// - A container is never restarted. An unexpected exit of a broker, a failed liveness probe and an unclean
//   shutdown all count as a failure.
// - A pod's address depends only on its name, so the hosts file only grows.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { CLEAN_EXIT, eventually, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { runCommand } from '../../harness/run-command.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import type { ControlPlane } from './control-plane.ts';
import { type KubernetesApi, type Nodes, type ServiceName, send } from './kubernetes.ts';
import { childPid, clientMounts, type Mount, sandboxed, TIMEOUT_MS } from './programs.ts';
import {
  type Container,
  isSelected,
  type Items,
  listHostNames,
  type Pod,
  type Probe,
  type Service,
  type Strings,
  type Volume,
  ZONE_LABEL,
} from './resources.ts';

/** The address of every node. */
const NODE_IP = '192.0.2.1';
/** Maps each node to its zone. Without a spread constraint, most pods would be in zone a. */
const NODES: Strings = { a1: 'a', a2: 'a', a3: 'a', a4: 'a', b1: 'b', c1: 'c' };
const VOLUMES = 6;
const POLL = { intervalMs: 1000 };
/** What the image's entry point runs for a subcommand of moldau. */
const ENTRY_POINT = ['/opt/moldau/bin/moldau'];
/** The variables that the image and the container runtime set. */
const IMAGE_ENV = {
  HOME: '/',
  PATH: '/usr/bin:/bin',
  MOLDAU_CONFIG_FROM_ENV: 'true',
  MOLDAU_HTTP: '0.0.0.0:9080',
};

interface StartedContainer {
  readonly mounts: readonly Mount[];
  readonly env: Strings;
  readonly output: string[];
}

export class Kubelet implements Nodes {
  /** The pods share the machine's network, so each binds only to its own address. */
  readonly values = { image: { repository: 'moldau' }, bindAddress: '$(POD_IP)', shutdownDelaySeconds: 1 };
  readonly dnsCacheSeconds = 0;
  /** The mounts of every container. */
  readonly #imageMounts: readonly Mount[];
  readonly #api: KubernetesApi;
  readonly #apiPort: number;
  readonly #directory: string;
  readonly #addresses = new Map<string, string>();
  /** The latest state of each pod, by UID. */
  readonly #pods = new Map<string, Pod>();
  /** By `namespace/pod/container`. */
  readonly #containers = new Map<string, StartedContainer>();
  readonly #processes: ProgramProcess[] = [];
  /** The API server gets the logs of containers from here. */
  readonly #logServer: Server;
  #failure: Error | undefined;
  #connections = 0;
  #stopped = false;

  private constructor(plane: ControlPlane, directory: string, release: string) {
    this.#api = plane.api;
    this.#apiPort = plane.port;
    this.#directory = directory;
    writeFileSync(join(directory, 'hosts'), '127.0.0.1 localhost\n');
    this.#imageMounts = clientMounts(release, join(directory, 'hosts'));
    this.#logServer = createServer(plane.readCertificate(), ({ url = '' }, response) => {
      const [, key = ''] = /^\/containerLogs\/([^?]+)/.exec(url) ?? [];
      response.end(this.#containers.get(key)?.output.join(''));
    });
  }

  /** Registers the nodes and their volumes, and starts to run pods. */
  static async start(plane: ControlPlane, directory: string, release: string): Promise<Kubelet> {
    const kubelet = new Kubelet(plane, directory, release);
    await once(kubelet.#logServer.listen(0, '127.0.0.1'), 'listening');
    const { address, port } = kubelet.#logServer.address() as AddressInfo;
    for (const [name, zone] of Object.entries(NODES))
      await plane.api.call('POST', '/api/v1/nodes', {
        metadata: { name, labels: { 'kubernetes.io/hostname': name, [ZONE_LABEL]: zone } },
        status: {
          capacity: { cpu: zone === 'a' ? '64' : '4', memory: '64Gi', pods: '10' },
          addresses: [{ type: 'InternalIP', address }],
          daemonEndpoints: { kubeletEndpoint: { Port: port } },
        },
      });
    for (let index = 0; index < VOLUMES; index++)
      await plane.api.call('POST', '/api/v1/persistentvolumes', {
        metadata: { name: `disk-${index}` },
        spec: {
          capacity: { storage: '100Gi' },
          accessModes: ['ReadWriteOnce'],
          hostPath: { path: '/unused' },
        },
      });
    kubelet.#watch().catch((error: Error) => (kubelet.#failure ??= error));
    return kubelet;
  }

  async findFailure(): Promise<Error | undefined> {
    return this.#failure;
  }

  async prepareClient(): Promise<readonly Mount[]> {
    return this.#imageMounts;
  }

  async exposePort(port: number): Promise<string> {
    return `127.0.0.1:${port}`;
  }

  /** Takes the ready pods in turn, in place of kube-proxy. */
  async resolveService({ namespace, name }: ServiceName): Promise<string> {
    const service = await this.#api.call<Service>('GET', `/api/v1/namespaces/${namespace}/services/${name}`);
    const ready = [...this.#pods.values()].filter(
      (pod) => isSelected(service, pod) && pod.status.podIP && !pod.metadata.deletionTimestamp,
    );
    const { spec, status } =
      ready[this.#connections++ % ready.length] ?? assert.fail(`${name} has no ready pod`);
    const port = spec.containers[0].ports.find((each) => each.name === service.spec.ports[0]!.targetPort);
    return `${status.podIP}:${port!.containerPort}`;
  }

  /** The pods are on this machine already. */
  async forwardPort(service: ServiceName, port: number): Promise<string> {
    return (await this.resolveService(service)).replace(/\d+$/, String(port));
  }

  exec(pod: Pod, command: readonly string[]): Promise<string> {
    const { mounts, env } = this.#containers.get(containerKey(pod, pod.spec.containers[0]))!;
    const [program, ...args] = sandboxed(command, mounts);
    return runCommand(program!, args, { env, deadlineMs: TIMEOUT_MS });
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#logServer.close();
    await Promise.all(this.#processes.map((each) => each.kill()));
  }

  async #watch(): Promise<void> {
    while (!this.#stopped) {
      for (const pod of await this.#api.list<Pod>('/api/v1/pods')) {
        if (pod.spec.nodeName === undefined) continue;
        const isNew = !this.#pods.has(pod.metadata.uid);
        this.#pods.set(pod.metadata.uid, pod);
        if (isNew) this.#runPod(pod).catch((error: Error) => (this.#failure ??= error));
      }
      await stimulusDelay(POLL.intervalMs);
    }
  }

  async #runPod(pod: Pod): Promise<void> {
    const { name, uid } = pod.metadata;
    const path = resourcePath(pod, 'pods', name);
    assert.equal(pod.spec.enableServiceLinks, false, 'service links would set MOLDAU_* variables');
    const podIP = await this.#registerAddress(pod);
    for (const container of pod.spec.initContainers ?? []) {
      const init = await this.#startContainer(pod, container, podIP);
      assert.equal(await init.exited, CLEAN_EXIT, init.log);
    }
    if (pod.spec.restartPolicy === 'Never') {
      const exits = await Promise.all(
        pod.spec.containers.map(async (each) => (await this.#startContainer(pod, each, podIP)).exited),
      );
      const phase = exits.every((exit) => exit === CLEAN_EXIT) ? 'Succeeded' : 'Failed';
      return this.#api.call('PATCH', `${path}/status`, { status: { phase } });
    }
    const [container] = pod.spec.containers;
    const broker = await this.#startContainer(pod, container, podIP);
    /** Resolves to the status of the response, or to undefined if there is none. */
    const probe = async ({ httpGet }: Probe): Promise<number | undefined> => {
      assert.equal(broker.exit, undefined, `${name} ${broker.exit}: ${broker.log}`);
      const port = container.ports.find((each) => each.name === httpGet.port)?.containerPort;
      const url = `${httpGet.scheme.toLowerCase()}://${podIP}:${port}${httpGet.path}`;
      const response = await send(url, { rejectUnauthorized: false, agent: false }).catch(() => undefined);
      return response?.status;
    };
    const assertLive = async (): Promise<void> => {
      // On a loaded machine, the TLS handshake can time out.
      const respond = async () =>
        (await probe(container.livenessProbe)) ?? assert.fail(`${name} does not respond`);
      const status = await eventually(respond, { ...POLL, timeoutMs: TIMEOUT_MS });
      assert.equal(status, 200, `${name} is not live: ${broker.log}`);
    };
    for (const each of [container.startupProbe, container.readinessProbe]) {
      const message = (): string => `${name} failed the probe ${each.httpGet.path}: ${broker.log}`;
      await waitUntil(async () => (await probe(each)) === 200, { ...POLL, timeoutMs: TIMEOUT_MS, message });
      await assertLive();
    }
    const conditions = [{ type: 'Ready', status: 'True', lastTransitionTime: new Date() }];
    await this.#api.call('PATCH', `${path}/status`, {
      status: { phase: 'Running', podIP, hostIP: NODE_IP, conditions },
    });

    const isDeleted = (): boolean => this.#pods.get(uid)!.metadata.deletionTimestamp !== undefined;
    await waitUntil(() => isDeleted() || broker.exit !== undefined, POLL);
    await stimulusDelay(1000 * (container.lifecycle?.preStop.sleep.seconds ?? 0));
    await assertLive();
    process.kill(await childPid(broker.child.pid), 'SIGTERM');
    assert.equal(await broker.exited, CLEAN_EXIT, broker.log);
    await this.#api.call('DELETE', `${path}?gracePeriodSeconds=0`);
  }

  /** Assigns the pod's address, and adds the DNS names of the Services that select the pod. */
  async #registerAddress(pod: Pod): Promise<string> {
    const { name, namespace } = pod.metadata;
    const address = this.#addresses.get(`${namespace}/${name}`) ?? `127.0.1.${this.#addresses.size + 10}`;
    this.#addresses.set(`${namespace}/${name}`, address);
    for (const service of await this.#api.list<Service>(resourcePath(pod, 'services')))
      for (const host of listHostNames(service, pod))
        appendFileSync(join(this.#directory, 'hosts'), `${address} ${host}\n`);
    return address;
  }

  async #startContainer(pod: Pod, container: Container, podIP: string): Promise<ProgramProcess> {
    const env = await this.#resolveEnvironment(pod, container, podIP);
    const command = [...(container.command ?? ENTRY_POINT), ...(container.args ?? [])].map((word) =>
      word.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference),
    );
    const mounts = [...this.#imageMounts];
    for (const { name, mountPath, readOnly = false } of container.volumeMounts ?? []) {
      const volume = pod.spec.volumes.find((each) => each.name === name)!;
      const claim = volume.persistentVolumeClaim?.claimName;
      const source = join(
        this.#directory,
        'volumes',
        pod.metadata.namespace,
        claim ?? `${pod.metadata.uid}-${name}`,
      );
      mkdirSync(source, { recursive: true });
      for (const [file, content] of Object.entries(await this.#volumeFiles(pod, volume))) {
        mkdirSync(dirname(join(source, file)), { recursive: true });
        writeFileSync(join(source, file), content);
      }
      mounts.push({ source, path: mountPath, readOnly });
    }
    const { name } = pod.metadata;
    const output: string[] = [];
    this.#containers.set(containerKey(pod, container), { mounts, env, output });
    const onOutput = (text: string): unknown => output.push(text);
    const started = new ProgramProcess({ name, command: sandboxed(command, mounts, name), env, onOutput });
    this.#processes.push(started);
    return started;
  }

  async #resolveEnvironment(pod: Pod, container: Container, podIP: string): Promise<Strings> {
    const fields: Strings = {
      'metadata.name': pod.metadata.name,
      'spec.nodeName': pod.spec.nodeName!,
      'status.podIP': podIP,
      'status.hostIP': NODE_IP,
    };
    const env: Record<string, string> = {
      ...IMAGE_ENV,
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: String(this.#apiPort),
    };
    for (const { secretRef } of container.envFrom ?? [])
      Object.assign(env, await this.#readSecret(pod, secretRef.name));
    for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} } of container.env ?? []) {
      const field = fieldRef?.fieldPath ?? '';
      const label = /^metadata\.labels\['(.+)'\]$/.exec(field)?.[1];
      const resolved = secretKeyRef
        ? (await this.#readSecret(pod, secretKeyRef.name))[secretKeyRef.key]
        : (value ?? (label === undefined ? fields[field] : (pod.metadata.labels[label] ?? '')));
      env[name] = resolved ?? assert.fail(`cannot resolve the variable ${name}`);
    }
    return env;
  }

  async #volumeFiles(pod: Pod, volume: Volume): Promise<Strings> {
    const { configMap, secret, serviceAccountToken, projected } = volume;
    if (configMap) {
      const path = resourcePath(pod, 'configmaps', configMap.name);
      return selectItems((await this.#api.call<{ data: Strings }>('GET', path)).data, configMap.items);
    }
    if (secret) return selectItems(await this.#readSecret(pod, secret.secretName), secret.items);
    if (serviceAccountToken) {
      const path = `${resourcePath(pod, 'serviceaccounts', pod.spec.serviceAccountName)}/token`;
      const { status } = await this.#api.call<{ status: { token: string } }>('POST', path, { spec: {} });
      return { [serviceAccountToken.path]: status.token };
    }
    const sources = await Promise.all((projected?.sources ?? []).map((each) => this.#volumeFiles(pod, each)));
    return Object.fromEntries(sources.flatMap((files) => Object.entries(files)));
  }

  async #readSecret(pod: Pod, name: string): Promise<Strings> {
    const { data } = await this.#api.call<{ data: Strings }>('GET', resourcePath(pod, 'secrets', name));
    return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value)]));
  }
}

function selectItems(data: Strings, items: Items | undefined): Strings {
  return items ? Object.fromEntries(items.map(({ key, path }) => [path, data[key]!])) : data;
}

function containerKey({ metadata }: Pod, { name }: Container): string {
  return `${metadata.namespace}/${metadata.name}/${name}`;
}

function resourcePath({ metadata }: Pod, ...parts: string[]): string {
  return `/api/v1/namespaces/${metadata.namespace}/${parts.join('/')}`;
}
