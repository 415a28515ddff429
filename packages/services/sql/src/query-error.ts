// The failure of a query.

export class QueryError extends Error {
  override readonly name = 'QueryError';
  readonly code: QueryErrorCode;

  constructor(code: QueryErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

export type QueryErrorCode =
  | 'INVALID_QUERY'
  | 'TABLE_NOT_FOUND'
  | 'ACCESS_DENIED'
  | 'CLUSTER_UNAVAILABLE'
  | 'TIME_LIMIT'
  | 'MEMORY_LIMIT'
  | 'TOO_MANY_QUERIES'
  | 'ENGINE_NOT_INSTALLED'
  | 'ENGINE_FAILED';
