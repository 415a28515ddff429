// One resource of an AlterConfigs or IncrementalAlterConfigs request, and the checks of its structure.

export const AlterOperation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const;
/** Indexed by operation code. */
export const OPERATION_NAMES = ['SET', 'DELETE', 'APPEND', 'SUBTRACT'];

export interface AlterConfigsResource {
  /** A `ConfigResourceType` code. */
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly {
    readonly name: string;
    readonly value: string | null;
    /** An `AlterOperation` code. Defaults to SET, because AlterConfigs has no operations. */
    readonly configOperation?: number;
  }[];
}

/**
 * Limits the configs of one resource, and of one request for it. Broker resources accept unknown names, so
 * their number would otherwise be unbounded.
 */
export const MAX_CONFIGS_PER_RESOURCE = 1_000;

/** Returns an error message if the changes are malformed for any resource type, or undefined. */
export function validateChangeStructure(configs: AlterConfigsResource['configs']): string | undefined {
  // Check the count first, because validation blocks the event loop.
  if (configs.length > MAX_CONFIGS_PER_RESOURCE) {
    return `A request can name at most ${MAX_CONFIGS_PER_RESOURCE} configs of a resource, but this one ` + `names ${configs.length}.`;
  }
  if (new Set(configs.map(({ name }) => name)).size < configs.length) {
    return 'Error due to duplicate config keys';
  }
  const nulls = configs.filter(
    ({ value, configOperation }) => value === null && configOperation !== AlterOperation.DELETE,
  );
  if (nulls.length > 0) {
    return `Null value not supported for : ${nulls.map(({ name }) => name).join(', ')}`;
  }
  const unknown = configs.find(({ configOperation = 0 }) => OPERATION_NAMES[configOperation] === undefined);
  if (unknown !== undefined) {
    return `Unknown operations type ${unknown.configOperation}`;
  }
  return undefined;
}
