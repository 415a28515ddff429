// The errors of the registry, with the `error_code` values of Confluent's REST API.
//
// Some tools match the messages of `subjectNotFound`, `versionNotFound` and `schemaNotFound`, so these have
// Confluent's wording.

const ERROR_CODES = {
  BAD_REQUEST: 400,
  ROUTE_NOT_FOUND: 404,
  METHOD_NOT_ALLOWED: 405,
  NOT_ACCEPTABLE: 406,
  INCOMPATIBLE_SCHEMA: 409,
  UNSUPPORTED_MEDIA_TYPE: 415,
  INVALID_REQUEST: 422,
  INTERNAL_ERROR: 500,
  FORBIDDEN: 40301,
  SUBJECT_NOT_FOUND: 40401,
  VERSION_NOT_FOUND: 40402,
  SCHEMA_NOT_FOUND: 40403,
  SUBJECT_SOFT_DELETED: 40404,
  SUBJECT_NOT_SOFT_DELETED: 40405,
  VERSION_SOFT_DELETED: 40406,
  VERSION_NOT_SOFT_DELETED: 40407,
  CONFIG_NOT_FOUND: 40408,
  MODE_NOT_FOUND: 40409,
  INVALID_SCHEMA: 42201,
  INVALID_VERSION: 42202,
  INVALID_COMPATIBILITY_LEVEL: 42203,
  INVALID_MODE: 42204,
  OPERATION_NOT_PERMITTED: 42205,
  REFERENCE_EXISTS: 42206,
  ID_DOES_NOT_MATCH: 42207,
  INVALID_SUBJECT: 42208,
  SCHEMA_TOO_LARGE: 42209,
  INVALID_RULE_SET: 42210,
  CONTEXT_NOT_EMPTY: 42211,
  TOO_MANY_REQUESTS: 42901,
  STORE_ERROR: 50001,
} as const;

export type ErrorReason = keyof typeof ERROR_CODES;

/** An expected failure of a request. */
export class RegistryError extends Error {
  override readonly name = 'RegistryError';
  readonly reason: ErrorReason;
  /** If true, the response has a Retry-After header. */
  readonly isRetriable: boolean;

  constructor(reason: ErrorReason, message: string, { isRetriable = reason === 'TOO_MANY_REQUESTS' } = {}) {
    super(message);
    this.reason = reason;
    this.isRetriable = isRetriable;
  }

  /** The `error_code` of the response. */
  get code(): number {
    return ERROR_CODES[this.reason];
  }

  /** The HTTP status, which is the first three digits of the code. */
  get status(): number {
    return this.code < 1000 ? this.code : Math.floor(this.code / 100);
  }
}

export const subjectNotFound = (subject: string): RegistryError =>
  new RegistryError('SUBJECT_NOT_FOUND', `Subject '${subject}' not found.`);

export const versionNotFound = (version: number | 'latest'): RegistryError =>
  new RegistryError('VERSION_NOT_FOUND', `Version ${version} not found.`);

export const schemaNotFound = (
  idOrGuid?: number | string,
  options?: { isRetriable: boolean },
): RegistryError =>
  new RegistryError(
    'SCHEMA_NOT_FOUND',
    `Schema ${idOrGuid === undefined ? '' : `${idOrGuid} `}not found`,
    options,
  );
