// The output of `helm template`, and what a kubelet would give to each of its containers.
import assert from 'node:assert/strict';
import { parseAllDocuments } from 'yaml';
import { helm } from './chart-values.ts';
import { type Container, type Strings, type Volume, ZONE_LABEL } from './resources.ts';
import { imageEnvironment, isWithin, type Launch, SECRET } from './serve-setup.ts';

export const NAMESPACE = 'data';
export const NODE_IP = '192.0.2.1';
export const POSTGRES_URL = 'postgres://moldau@db.example/moldau';
/** The objects that the values can name, as the operator has created them. */
const OWN_SECRETS: Readonly<Record<string, Strings>> = {
  'own-tls': { 'ca.crt': 'ca', 'tls.crt': 'certificate', 'tls.key': 'key' },
  'own-admin': { word: 'own password' },
  'own-backup': { key: SECRET },
  'own-postgres': { url: POSTGRES_URL },
  'own-encoder': { key: SECRET },
  'own-s3': { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' },
};

interface Resource<Spec = unknown> {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels: Strings; readonly annotations?: Strings };
  readonly data?: Strings;
  readonly spec: Spec;
}

interface ChartContainer extends Container {
  readonly securityContext: object;
}

interface PodTemplate {
  readonly metadata: { readonly labels: Strings };
  readonly spec: {
    readonly initContainers?: readonly ChartContainer[];
    readonly containers: readonly [ChartContainer, ...ChartContainer[]];
    readonly volumes: readonly Volume[];
    readonly securityContext: Readonly<Record<string, unknown>>;
    readonly serviceAccountName?: string;
    readonly automountServiceAccountToken: boolean;
    readonly enableServiceLinks: boolean;
    readonly terminationGracePeriodSeconds: number;
    readonly topologySpreadConstraints?: readonly { topologyKey: string; labelSelector: Selector }[];
  };
}

export interface Selector {
  readonly matchLabels: Strings;
}

interface StatefulSetSpec {
  readonly serviceName: string;
  readonly replicas: number;
  readonly selector: Selector;
  readonly template: PodTemplate;
  readonly volumeClaimTemplates?: readonly Resource[];
}

export class RenderedChart {
  readonly #resources: readonly Resource[];

  private constructor(resources: readonly Resource[]) {
    this.#resources = resources;
  }

  /** @param values the argument of `--set` */
  static async render(values: string, kubernetes = '1.35.0'): Promise<RenderedChart> {
    const text = await helm('template', values, `--namespace=${NAMESPACE}`, `--kube-version=${kubernetes}`);
    return new RenderedChart(
      parseAllDocuments(text).flatMap((each) => (each.toJS() as Resource | null) ?? []),
    );
  }

  get statefulSet(): Resource<StatefulSetSpec> {
    return this.list<StatefulSetSpec>('StatefulSet')[0]!;
  }

  get jobs(): Resource<{ template: PodTemplate }>[] {
    return this.list('Job');
  }

  list<Spec>(kind: string): Resource<Spec>[] {
    return this.#resources.filter((resource) => resource.kind === kind) as Resource<Spec>[];
  }

  /** Returns the labels of a broker's pod. */
  labels(id: number): Strings {
    const { metadata, spec } = this.statefulSet;
    return {
      ...spec.template.metadata.labels,
      'statefulset.kubernetes.io/pod-name': `${metadata.name}-${id}`,
    };
  }

  /** @throws Error if the container needs a volume, a key or a variable that does not exist */
  launch({ spec }: PodTemplate, container: Container, id = 0): Launch {
    const fields: Strings = {
      'metadata.name': `${this.statefulSet.metadata.name}-${id}`,
      "metadata.labels['apps.kubernetes.io/pod-index']": String(id),
      [`metadata.labels['${ZONE_LABEL}']`]: 'zone-a',
      'spec.nodeName': 'node',
      'status.hostIP': NODE_IP,
      'status.podIP': '192.0.2.2',
    };
    const environment = { ...imageEnvironment() };
    for (const { name, value, valueFrom } of container.env ?? []) {
      const { secretKeyRef: secret, fieldRef: field } = valueFrom ?? {};
      const text = secret
        ? this.#readKeys('Secret', secret.name)[secret.key]
        : field && fields[field.fieldPath];
      environment[name] = value ?? text ?? assert.fail(`${name} has no value`);
    }
    const files: Record<string, string> = {};
    for (const { name, mountPath } of container.volumeMounts ?? []) {
      const volume = spec.volumes.find((each) => each.name === name);
      assert.ok(volume !== undefined || this.#hasClaimTemplate(name), `there is no volume ${name}`);
      for (const [path, text] of this.#listFiles(volume)) files[`${mountPath}/${path}`] = text;
    }
    const args = [...(container.command ?? []), ...(container.args ?? [])].map((text) =>
      text.replaceAll(/\$\((\w+)\)/g, (_, name: string) => environment[name] ?? assert.fail(`no ${name}`)),
    );
    return { args, environment, files };
  }

  /** Returns the claim on which a container of a broker's pod writes a path, or undefined if it has none. */
  findClaim({ volumeMounts = [] }: Container, path: string): string | undefined {
    const mount = volumeMounts
      .filter(({ mountPath }) => isWithin(path, mountPath))
      .toSorted((a, b) => b.mountPath.length - a.mountPath.length)[0];
    assert.ok(mount !== undefined && mount.readOnly !== true, `${path} is not writable`);
    // A claim template replaces a volume of the same name.
    if (this.#hasClaimTemplate(mount.name)) return mount.name;
    const volume = this.statefulSet.spec.template.spec.volumes.find(({ name }) => name === mount.name);
    return volume?.persistentVolumeClaim?.claimName;
  }

  #hasClaimTemplate(name: string): boolean {
    return (
      this.statefulSet.spec.volumeClaimTemplates?.some(({ metadata }) => metadata.name === name) === true
    );
  }

  #listFiles(volume: Volume | undefined): (readonly [string, string])[] {
    const { secret, configMap } = volume ?? {};
    const keys = secret
      ? this.#readKeys('Secret', secret.secretName)
      : configMap && this.#readKeys('ConfigMap', configMap.name);
    const items = (secret ?? configMap)?.items;
    if (items === undefined) return Object.entries(keys ?? {});
    return items.map(({ key, path }) => [path, keys?.[key] ?? assert.fail(`there is no key ${key}`)]);
  }

  #readKeys(kind: string, name: string): Strings {
    const rendered = this.list(kind).find(({ metadata }) => metadata.name === name);
    return rendered?.data ?? OWN_SECRETS[name] ?? assert.fail(`there is no ${kind} ${name}`);
  }
}
