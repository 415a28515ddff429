// The description of an application and its stores: a JSON record in the application's metadata topic.

import { FIRST_VERSION } from './value-marks.ts';

export interface StoreDescription {
  readonly name: string;
  readonly kind: string;
  readonly inputs: readonly string[];
  readonly partitions: number;
  readonly keyFormat: string;
  /** The version of the values. Omitted for the first. */
  readonly version?: number;
  /** The fields of the initial aggregate. */
  readonly shape?: string;
}

/** An input topic from which stores are computed. */
export interface StateInput {
  readonly topic: string;
  /** `rows` if the latest record of each key suffices to compute them again. */
  readonly needs: 'rows' | 'history';
}

export interface Description {
  readonly format: typeof APPLICATION_FORMAT;
  /** Increases with each change of the topology. */
  readonly revision: number;
  /** The input topics of all topologies so far. */
  readonly inputs: readonly string[];
  /** The number of partitions that each input had when the application first read it. */
  readonly initialPartitions: readonly (readonly [topic: string, count: number])[];
  readonly outputs: readonly string[];
  /** The repartition topics of the latest topology. Records can wait in them. */
  readonly queues: readonly string[];
  readonly repartitionTopics: readonly string[];
  readonly stores: readonly StoreDescription[];
  readonly mermaid: string;
  /** The operators that were added to existing tables. */
  readonly backfills: readonly string[];
  /** The ids that the `to()` of each table in the latest topology has for its backfill. */
  readonly tableOutputs: readonly string[];
  /** The inputs from which the latest topology computes its stores. */
  readonly stateInputs: readonly StateInput[];
  /** Where the latest topology starts to read a new stream. */
  readonly from: 'earliest' | 'latest';
  /** The time of the first start, or of the first after a reset. */
  readonly startedAtMs: number;
  /** The inputs that a later topology has added, with the time of its first start. */
  readonly addedInputs?: readonly (readonly [topic: string, startedAtMs: number])[];
}

/** The version of everything that an application stores in Kafka: its description, commits and topics. */
export const APPLICATION_FORMAT = 3;
export const DESCRIPTION_PARTITION = 0;
export const DESCRIPTION_KEY = 'topology';
export const PROCESSOR_STORE_KIND = "a processor's entries";

/** Formats 1 and 2 have their description in this topic. It remains after their migration. */
export const earlierMetadataTopic = (id: string): string => `${id}.streams.internal`;

/** Returns undefined if the text is not a description in a format that this version knows. */
export function parseDescription(text: string): Description | undefined {
  const areStrings = (list: readonly unknown[]): boolean => list.every((each) => typeof each === 'string');
  try {
    const parsed = JSON.parse(text) as Description;
    const { format, revision, inputs, outputs, repartitionTopics, stores, mermaid } = parsed;
    const isValid =
      format === APPLICATION_FORMAT &&
      areStrings([
        ...parsed.backfills,
        ...parsed.tableOutputs,
        ...parsed.stateInputs.map(({ topic }) => topic),
      ]) &&
      Number.isSafeInteger(revision) &&
      Number.isFinite(parsed.startedAtMs) &&
      (parsed.addedInputs ?? []).every(([, startedAtMs]) => Number.isFinite(startedAtMs)) &&
      [inputs, outputs, parsed.queues, repartitionTopics, [mermaid]].every(areStrings) &&
      parsed.initialPartitions.every(([, count]) => Number.isSafeInteger(count)) &&
      stores.every((store) =>
        areStrings([store.name, store.kind, store.keyFormat, store.shape ?? '', ...store.inputs]),
      ) &&
      stores.every(({ version = FIRST_VERSION }) => Number.isSafeInteger(version));
    return isValid ? parsed : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a sentence that says why `parseDescription()` has rejected the text from `topic`. */
export function describeUnsupported(topic: string, text: string): string {
  const format = /^\{"format":(\d{1,9})\b/.exec(text)?.[1];
  return format === undefined || Number(format) === APPLICATION_FORMAT
    ? `Another program has written to the topic ${topic}.`
    : `The topic ${topic} has format ${format}, but this version supports format ${APPLICATION_FORMAT}.`;
}
