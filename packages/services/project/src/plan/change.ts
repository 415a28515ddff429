// The types of a plan, and the interface of the planner that each section of a project file has.

import type { Kafka } from '@moldau/client';
import type { RegistryClient } from '@moldau/schemas/client/registry-client';
import type { Problem, Project } from '../file/project.ts';
import type { ServiceTarget } from '../services/service-files.ts';

/** Kafka Connect's REST API. */
export interface ConnectApi {
  /** Returns the parsed response. An error has the HTTP `status`, if the worker has responded. */
  call(method: string, path: string, body?: unknown): Promise<unknown>;
}

/** The cluster to which a project is applied. The functions are called only if the project needs them. */
export interface Target {
  readonly kafka: Kafka;
  readonly registry: () => Promise<RegistryClient>;
  readonly connect: () => Promise<ConnectApi>;
  /** Without it, services get neither users nor env files. */
  readonly services?: ServiceTarget;
  /** Whether a Moldau worker connects to the external system of each changed connector. Default: false. */
  readonly probesConnectors?: boolean;
  /** With `probesConnectors`: takes a sink's destination from another cluster, instead of refusing it. */
  readonly takesOver?: boolean;
  /** The options of each admin call. */
  readonly call?: { readonly signal?: AbortSignal; readonly timeout?: number };
}

export interface Change {
  readonly action: 'create' | 'update' | 'delete';
  readonly kind: 'topic' | 'schema' | 'queue' | 'connector' | 'service';
  readonly name: string;
  /** One line for each difference, such as `partitions: 3 → 6`. Never contains a secret. */
  readonly details: readonly string[];
  /** What the change destroys, such as `deletes all its records`. A risk needs a confirmation. */
  readonly risks?: readonly string[];
  /** The running applications that the change can break, such as `group billing`. They need one too. */
  readonly breaks?: readonly string[];
  /** What a source will publish, such as a table and its columns. A user at a terminal confirms it. */
  readonly publishes?: readonly string[];
  /** If this is interrupted at any point, the next plan contains the rest. */
  readonly apply: () => Promise<unknown>;
}

export interface Plan {
  /** In the order in which they are applied. Empty if the cluster matches the file. */
  readonly changes: readonly Change[];
  /** Sentences for the user that do not count as drift. */
  readonly notes: readonly string[];
  /** Writes the env files of the services. They do not count as drift. */
  readonly writeFiles: () => void;
}

export interface SectionPlan extends Partial<Plan> {
  /** Any problem prevents all changes. */
  readonly problems?: readonly Problem[];
}

/** Compares one section with the cluster, and validates the differences. It changes nothing. */
export type Planner = (project: Project, target: Target) => Promise<SectionPlan>;

export function mergePlans(plans: readonly SectionPlan[]): Required<SectionPlan> {
  return {
    changes: plans.flatMap(({ changes }) => changes ?? []),
    notes: plans.flatMap(({ notes }) => notes ?? []),
    problems: plans.flatMap(({ problems }) => problems ?? []),
    writeFiles() {
      for (const plan of plans) plan.writeFiles?.();
    },
  };
}
