// The declaration of a route, and what its handler receives and returns.

import type { Registry } from '../state/registry.ts';
import type { Operation } from './access.ts';
import type { Query } from './parameters.ts';
import type { Body } from './request-bodies.ts';

export interface Route {
  /** Identifies the route in audit entries and metrics. */
  readonly action: string;
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** A segment such as `{subject}` is a parameter. */
  readonly path: string;
  readonly operation: Operation;
  /**
   * The resource on which the caller needs `operation`:
   * - `subject`: the subject in the path, after resolving an alias;
   * - `scope`: the subject in the path as it is, or the registry if the path names no subject;
   * - `results`: the subjects in the response. The handler must use `allows`.
   */
  readonly resource: 'subject' | 'scope' | 'results';
  /** True if the handler synchronizes the state itself, or does not read it. */
  readonly skipsSync?: true;
  readonly handle: (call: Call) => Reply | Promise<Reply>;
}

export interface Call {
  readonly registry: Registry;
  readonly clusterId: string;
  readonly params: Readonly<Record<string, string | undefined>>;
  readonly query: Query;
  readonly body: Body;
  /** The qualified subject of the path. It is the scope of the request's context if the path has none. */
  readonly subject: string;
  /** The context of the `/contexts/{context}` prefix, if the path has one. */
  readonly context: string | undefined;
  /** Identifies the client, for the analyzer's fair queue. */
  readonly owner: string;
  /** True if the caller has the route's operation on the subject. */
  readonly allows: (subject: string) => boolean;
  /** True if the client wants the receipts of an id, and may restore ids of the subject. */
  readonly getsReceipts: (subject: string) => boolean;
  /** Throws and audits a denial unless the caller has the operation on the subject or context scope. */
  readonly require: (operation: Operation, scope: string) => void;
  /** Throws and audits a denial of the schema in the path. */
  readonly deny: () => never;
  /** Audits a change at once. A handler uses it instead of `Reply.change` if it can fail after the write. */
  readonly auditChange: (details: Readonly<Record<string, unknown>>) => void;
}

export type Reply = (
  | { readonly json: unknown }
  | { readonly text: string }
  /** A JSON array that is serialized while it is sent, because it can be large. */
  | { readonly items: Iterable<unknown> }
  | { readonly status: 204 }
) & {
  /** The details for the audit entry, if the request changed the registry. */
  readonly change?: Readonly<Record<string, unknown>> | false;
};
