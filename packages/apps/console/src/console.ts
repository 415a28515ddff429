// The console as one HTTP application.
//
//   /api/v1/...            the HTTP API (api/), described by /api/v1/openapi.json
//   /assets/...            scripts, styles and fonts
//   any other GET          the page, which selects a view from its URL
//
// Invariant: the console stores only logouts. Every response is derived from the cluster and its services.
import type { ConnectOptions } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';
import { Hono } from 'hono';
import { API_PREFIX, createApi } from './api/api.ts';
import type { RegistryOptions } from './api/schemas/registry-access.ts';
import { Authenticator, type LoginOptions } from './api/session/authenticator.ts';
import type { SqlOptions } from './api/sql/sql-limits.ts';
import { createWebApp } from './web-app.ts';

export interface ConsoleOptions {
  /** How to reach the cluster. */
  readonly connection: ConnectOptions;
  /** Makes each user authenticate. Without it, every request uses `connection` as it is. */
  readonly login?: LoginOptions | undefined;
  /** Returns the reason to reject an authenticated request with 403, or undefined to accept it. */
  readonly authorize?: (user: string | undefined, clientAddress: string) => string | undefined;
  /** The REST API of a Kafka Connect worker. The URL may contain `user:password@`. Default: none. */
  readonly connectUrl?: string | undefined;
  /** True if `connectUrl` is the brokers' own worker, which gets each user's credentials. Default: false. */
  readonly isConnectBuiltIn?: boolean;
  /** Default: the system clock. */
  readonly clock?: Clock;
  /** Rejects every request that would change something. Default: false. */
  readonly readOnly?: boolean;
  /** The schema registry for the Schemas section, and for records in Confluent's wire format. */
  readonly schemaRegistry?: RegistryOptions | undefined;
  /** The limits of SQL queries. */
  readonly sql?: SqlOptions;
  /** The Moldau version, for the OpenAPI document and the page. */
  readonly version: string;
  /** Called with each unexpected error. The HTTP client gets status 500 without the details. */
  readonly onError: (error: unknown) => void;
}

export interface RunningConsole {
  readonly app: Hono;
  /** Ends the streaming responses and closes the connections to the cluster. */
  close(): Promise<void>;
}

/** Creates the console. It connects to the cluster on the first API request. */
export function createConsole(options: ConsoleOptions): RunningConsole {
  const { connection, login, clock = new NodeClock() } = options;
  const authenticator = new Authenticator(connection, login, clock);
  const app = new Hono();
  app.route(API_PREFIX, createApi({ ...options, authenticator, clock }));
  app.route('/', createWebApp(options.onError));
  return { app, close: () => authenticator.close() };
}
